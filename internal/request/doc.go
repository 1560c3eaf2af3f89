// Package request has the values that travel with an operation from the gate to the state machine. Examples are its
// author, its conditions, its trace, and the streams that it returns. The package does no I/O, and imports only kv.
//
// # Conditions
//
// A [Condition] says when a policy or a quota is changed. Neither has a revision, so a condition
// names a hash of the content.
//
// # Numbered keys
//
// A client numbers its writes within a sequence, and each idempotency key says which earlier writes will never be
// retried. The cluster then keeps one record for the sequence, instead of one for each write (docs/design/data.md).
package request
