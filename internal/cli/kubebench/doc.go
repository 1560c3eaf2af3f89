// Package kubebench measures a store under the loads of Kubernetes and of service discovery, through etcd's Go client. It is
// the engine of `sett bench --workload kubernetes` and of the same rows in scripts/bench.
//
// A load creates its data, measures its rows, and deletes its keys and leases. It checks counts, revisions and mutual
// exclusion, so that no store is fast by doing less. A wrong result or a failed request ends the run; only the big cluster
// counts failed writes and goes on.
//
// All keys begin with Config.Prefix, and other clients may write to the store meanwhile. A compaction affects the whole
// store, so there is none without Config.Compact.
//
// The package starts no servers and prints nothing.
package kubebench
