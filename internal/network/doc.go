// Package network parses the addresses of nodes, and has what all their sockets share. It knows no protocol of Sett
// but the signpost.
//
// # Signposts
//
// A signpost leads from any port of a node to its Raft address, so that people can name a node by the address
// that they know.
//
// A connection that begins with the bytes "WHERE" gets a Sign and is closed. That happens below TLS and tokens, because
// a new node has no client's credentials. The exchange has the form of HTTP, so that other servers reject it at once.
//
// Invariant (a sign proves nothing): the question holds no credential, and the response is not authenticated. Nodes
// check each other's secret at the address that it names.
//
// # Raw sockets
//
// [RawSocket] reads and writes TCP sockets without telling Go's scheduler of each system call (docs/design/log.md).
//
// The sockets never block. An ordinary call still wakes the runtime's monitor thread, which then polls every 20 µs and
// hands the caller's processor to another thread.
package network
