// Package bench generates load on a key-value store and measures throughput and latency. It is the engine of `sett
// bench` and of scripts/bench.
//
// A Target names a cluster and the client to use for it: HTTP, Sett's Go client, or etcd's. A Load names the keys and
// the requests. Fill creates the keys, Run measures, and Clean deletes them. None of them touches a key outside the
// Load.
//
// In a closed loop each client sends its next request when it has the last response. In an open loop requests are due
// at fixed times, and a latency counts from that time. A stall of the store then shows in every request that had to
// wait for it, not only in those that were in flight (no coordinated omission).
//
// The package starts no servers and prints nothing. Its memory does not grow with the duration.
//
// # The loads of Kubernetes
//
// [RunKube] measures a store under the loads of Kubernetes and of service discovery, through etcd's Go client. It is
// the engine of `sett bench --workload kubernetes` and of the same rows in scripts/bench.
//
// A load creates its data, measures its rows, and deletes its keys and leases. It checks counts, revisions and mutual
// exclusion, so that no store is fast by doing less. A wrong result or a failed request ends the run; only the big
// cluster counts failed writes and goes on.
//
// All keys begin with KubeConfig.Prefix, and other clients may write to the store meanwhile. A compaction affects the
// whole store, so there is none without KubeConfig.Compact.
//
// Three connections share the requests, as three API servers do. One update in twenty begins with a conflict.
package bench
