// Package signpost leads from any port of a node to its Raft address, so that people can name a node by the address
// that they know.
//
// A connection that begins with the bytes "WHERE" gets a Sign and is closed. That happens below TLS and tokens, because
// a new node has no client's credentials. The exchange has the form of HTTP, so that other servers reject it at once.
//
// Invariant (a sign proves nothing): the question holds no credential, and the response is not authenticated. Nodes
// check each other's secret at the address that it names.
package signpost
