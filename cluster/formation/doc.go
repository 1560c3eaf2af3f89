// Package formation gives a node its cluster, once. The node either forms one with others, on an order (order.go) to
// which no founder objects (objection.go), or accepts the invitation of a leader (named.go). machine.go is the protocol
// as a pure state machine, which the tests simulate; Formation sends its messages. Reservations (reservation.go),
// tokens (token.go), the files of etcd (origin.go) and the marks of a restore (restored.go) keep a node out of a wrong
// cluster, and readiness.go says what it waits for. The package owns the file cluster.json (state.go). It reads gossip,
// calls other founders and gives Raft its first configuration. All later changes of the members belong to package
// cluster.
//
// Invariant (one formation): two halves of a cluster never form two clusters.
//
// The package is internal to Sett and not meant as an API: programs use package client or node.
package formation
