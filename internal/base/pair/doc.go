// Package pair is the contract between a standby's follower, its own store and its source
// (docs/adr/0069-standby.md).
//
// It also has the decisions of both sides, as functions of the Record that do no I/O and read no clock: steps.go for
// the standby, obey.go for the source, and watch.go for the time after a cluster has taken the writes.
package pair
