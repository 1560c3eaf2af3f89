// Package etcdreplay applies the end of etcd's log to etcd's database in memory, as etcd does at its start. It also
// computes the checksums by which members compare their data.
//
// Invariant: a request has the effect that it has in every etcd from 3.4 to 3.7. Where those versions differ, and for
// a request of a later version, Apply fails and changes nothing.
//
// The package writes no file, builds no responses, and knows neither the log's format nor the members. It holds 16
// bytes for each key, and the keys that the requests touch. Only the takeover calls it.
package etcdreplay
