// Package peer carries the traffic between nodes, on a port of its own (raft-addr). Gossip uses it only if
// it has no separate port.
//
// A connection begins with a handshake (handshake.go) that names the cluster, the sender,
// the receiver and the kind of stream. After that it carries only that kind:
//
//   - Raft: the messages of package consensus, which also sets their deadlines.
//   - Requests: writes, read indexes and membership changes that a node sends to the leader.
//     Many requests share one connection (Client, Port.ServeRequests). Package replica defines
//     their content.
//   - Calls: HTTP requests between nodes, with which package cluster manages membership
//     (Port.Call, Port.ServeCalls).
//   - Gossip: the messages of memberlist, for nodes without a port for gossip.
//
// Each kind has its own limit of connections, so that no kind can block another. Clients of
// the HTTP port use none of these connections.
//
// Connections of the kinds Raft and Requests are only accepted between members of one cluster.
// Calls and Gossip may also come from, or go to, nodes that belong to no cluster yet. Their
// handlers decide which requests such nodes may send.
//
// The package is internal to Sett and not meant as an API: programs use package client or node.
//
// The package knows nothing about commands, results or members. docs/design/log.md explains why it exists.
package peer
