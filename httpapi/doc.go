// Package httpapi is the HTTP interface of a node: routes, parsing, limits, problem+json, metrics. It uses the kv
// vocabulary and knows nothing of Raft, the storage engine or other nodes. It declares the interface that it calls,
// Store, which package replica implements. Every node offers every operation.
//
// A handler parses a request, calls Store and maps the answer to a status. A write becomes one kv.Txn. A bulk load and a
// delete in pages become several.
//
// The steps of a request:
//
//	connection limit → request id → strict query → redirect, if the client asks for it → limits before bytes are read
//	→ admission (bytes in flight) → body, with a minimum rate → Store → answer, with a write deadline
//
// Invariants:
//   - Invariant (no blind repetition): a handler calls Store once for each request, or once for each part of a bulk load
//     or a delete in pages. Only Store retries.
//   - Invariant (honest outcome): a failed write is reported as not applied only if its error says so or its code implies
//     it.
//   - Bodies, pages and values are in memory only after package budget has admitted them. JSON is sent in pieces. What the
//     HTTP server takes on its own is counted below it (conn.go).
//   - One function writes all errors, and one table maps codes to statuses. The internal cause of an error is logged and
//     never sent.
//
// Keys are byte strings. A key in a path is the part of the escaped path after /v1/kv/, percent-decoded once. Paths are
// not cleaned, merged or redirected.
package httpapi
