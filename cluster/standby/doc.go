// Package standby keeps a cluster equal to its source, compares them, and switches their roles. It has both sides of a
// pair: the standby's requests and its Follower, and the source's responses to a standby. The gate calls only the
// Service. The package reaches its own cluster through package replica, and the other one through a role.Source, so it
// knows neither the log nor the protocol of a source. The decisions that must never go wrong are the pure functions of
// package role.
//
// Every node has a Follower, and only the leader's does any work. All that must outlive it is in the replicated
// role.Record, and its position is the store's revision. A request only changes the record, and waits. For each version
// of the record the Follower runs one job, which does what the phase demands. So a new leader continues every step.
package standby
