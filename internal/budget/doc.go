// Package budget admits the memory of clients' requests and responses before it is spent. A node has one Budget, which
// all its front ends and its responses to other nodes share.
//
// The budget has a separate account for each use, so that one use can't starve another:
//
//	account    capacity  holds                                            without memory
//	Requests   1         bodies and commands                              waits
//	Streams    1/2       the buffers of streams and backups               waits
//	small      1/4       short responses                                  the account of values is tried
//	streamed   1/8       small values of streams                          the account of values is tried
//	values     3/4       other responses, and other values of streams     waits
//
// The capacities are multiples of max-inflight-bytes. A response of at most FreeBytes needs no account. Raft and the state
// machine never ask the budget.
//
// A front end takes a Grant for a request and a Hold for its response. It passes the Hold down in the context, and the
// packages that read values ask it first.
//
// Invariants:
//   - Invariant (one oversized request): a request may exceed the capacity of Requests while all others together hold an
//     eighth of it at most. They may use that eighth until it ends, so neither starves the other.
//   - Invariant (bounded values): a hold may grow while all others together are within the capacity, or if it is the
//     lead. Beside the lead, it may take half of what the others leave of the capacity. So the account of values
//     exceeds its capacity, and its reserve for tokens, by one response at most. No response is too big for it, or
//     keeps out all others.
//   - Invariant (no deadlock): if requests or responses that each hold a part wait for each other, one of them, the account's
//     lead, may exceed the capacity until it ends. Every wait has a time limit. After it the call is rejected,
//     and only a watch of etcd's API asks again.
package budget
