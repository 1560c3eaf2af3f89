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
// Permissions are decided by the backend, which also holds them against tokens that end during a call.
//
// Invariants:
//   - Invariant (no blind repetition): a Session calls its backend once for each operation, or once for each part of
//     a bulk load or a paged delete. Only the backend retries.
//   - Invariant (honest outcome): a failed write is reported as not applied only if its error says so or its code implies it.
package gate
