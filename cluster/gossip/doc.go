// Package gossip tells a node which other nodes run, at which addresses and with which metadata. It is the only door
// to hashicorp/memberlist. It finds the nodes in join by any of their ports (locate.go, join.go), follows a node to a
// new address (moves.go, advertise.go), and can travel through the Raft port (tunnel.go). It touches its own sockets,
// DNS and package peer, but neither the disk nor Raft. All that it knows of its node comes through the functions in
// Config, which also decide whom it refuses.
//
// Invariant (gossip informs): gossip never adds, removes or promotes a server.
//
// The package is internal to Sett and not meant as an API: programs use package client or node.
package gossip
