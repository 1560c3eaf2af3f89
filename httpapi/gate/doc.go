// Package gate stands between the front ends of a node and its store. A node has one Gate, so its limits hold for all
// protocols together. The gate knows no protocol, and its errors name no route, header or parameter.
//
// A front end says who calls, from where, and which operation. It gets everything else without code of its own:
//
//	call := g.Begin(ctx, request)
//	defer call.End()              // audit record, slow log, memory
//	session, err := call.Admit()  // login, rate limits, requests in flight
//	res, err := session.Txn(…)    // rules, permissions, memory, byte limit, outcome
//
// History, Backup and Restore count no bytes for the limits, so only a front end that is Metered may offer them.
//
// A front end still bounds what it reads before it has a request to pass on. The checks on a request are methods of the
// types in kv, so that clients can make them too.
//
// Permissions are decided by the replica, which also holds them against tokens that end during a call.
//
// Invariants:
//   - Invariant (no blind repetition): a Session calls its replica once for each operation, or once for each part of a
//     bulk load or a paged delete. Only the replica retries.
//   - Invariant (honest outcome): a failed write is reported as not applied only if its error says so or its code
//     implies it.
//
// # HTTP on both ports
//
// The code in http*.go reads the parts of a request that mean the same on Sett's HTTP port and on etcd's: the client's
// address behind proxies, its token, the host that it asks for, and the site on whose behalf a browser sends it.
//
// Invariants:
//
//   - one copy: no front end reads these headers itself, so a setting protects both ports alike.
//   - only proxies name clients: a header counts only if a trusted proxy has sent it, and its list of addresses is
//     read from right to left.
//
// # The busiest keys
//
// The code in top*.go finds the busiest prefixes, keys and clients. Each node has a [TopRecorder], and [CollectTop]
// adds up those of a cluster.
//
// A recorder counts only while somebody asks for its figures, so it usually costs a request one atomic load. While it
// counts, it samples more thinly the more requests come, and keeps only the busiest rows. So neither its time nor its
// memory follows the load.
//
// A TopRecorder holds less than 4 MB.
package gate
