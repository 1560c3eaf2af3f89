// Package node runs a node of Sett in this process. Open starts it, also with zero values, and package client uses it.
//
// Only this package decides the order in which the parts of a node start and stop.
//
// Start: check the format of the data directory without writing to it, lock it, listen, open the log store, the data store and
// the state machine, and check that they fit each other (a node whose log lost entries never votes again under its old
// identity). Wait until the directory is at its home (home.go). Then open the connections to other nodes, consensus,
// gossip and the HTTP API.
//
// Stop: not ready, finish the proposals in flight, hand leadership over, stop HTTP, raft, gossip, state machine, log
// store. Invariant (orderly close): the databases close after raft.
//
// Inspect, Recovery, RestoreJob and Upgrade work on the directory of a stopped node. They check its format first too.
//
// Package replica does all work on the data. This package owns the data directory, and may use every folder but cmd.
package node
