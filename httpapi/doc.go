// Package httpapi is the HTTP front end of a node: routes, parsing, problem+json, metrics. It uses the kv vocabulary and
// knows nothing of Raft, the storage engine or other nodes. Every node offers every operation.
//
// The folder has all that clients reach. listener accepts their connections, and gate applies the rules of both front
// ends. etcdapi is the second front end, locks and queues are protocols on top of the gate, console is the web console,
// and tracing exports spans. They reach the data only through cluster/replica.
//
// A handler parses a request, calls the gate's session once, and maps the result to a status. The gate applies all limits and
// rules, and writes the audit log. Handlers check only what must be rejected before the body takes memory.
//
// The steps of a request:
//
//	listener → request id → gate: login and admission → strict query → redirect, if the client asks for it
//	→ size check → body, with a minimum rate → gate: session → response, with a write deadline
//
// Invariants:
//   - Bodies, pages and values are in memory only after package budget has admitted them. JSON is sent in pieces. What the
//     HTTP server takes on its own is counted by package listener.
//   - One function writes all errors and adds the advice about HTTP, and one table maps codes to statuses. The internal cause of an error is logged and
//     never sent.
//
// Keys are byte strings. A key in a path is the part of the escaped path after /v1/kv/, percent-decoded once. Paths are
// not cleaned, merged or redirected.
package httpapi
