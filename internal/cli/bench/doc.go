// Package bench generates load on a key-value store and measures throughput and latency. It is the engine of `sett bench`
// and of scripts/bench.
//
// A Target names a cluster and the client to use for it: HTTP, Sett's Go client, or etcd's. A Load names the keys and the
// requests. Fill creates the keys, Run measures, and Clean deletes them. None of them touches a key outside the Load.
//
// In a closed loop each client sends its next request when it has the last response. In an open loop requests are due at
// fixed times, and a latency counts from that time. A stall of the store then shows in every request that had to wait for
// it, not only in those that were in flight (no coordinated omission).
//
// The package starts no servers and prints nothing. Its memory does not grow with the duration.
package bench
