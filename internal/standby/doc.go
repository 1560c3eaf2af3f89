// Package standby keeps a cluster equal to its source, proves that, and switches their roles
// (docs/adr/0069-standby.md).
//
// Every node has a Follower, and only the leader's does any work. All that must outlive it is in the replicated
// pair.Record, and its position is the store's revision. A request only changes the record, and waits. For each version
// of the record the Follower runs one job, which does what the phase demands. So a new leader continues every step.
//
// The package knows neither the protocol of a source nor the log: see pair.Source and pair.Store.
package standby
