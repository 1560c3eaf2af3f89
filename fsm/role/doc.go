// Package role is the contract between a standby's follower, its own store and its source
// (docs/design/standby.md).
//
// It also has the decisions of both sides, as functions of the Record that do no I/O and read no clock: steps.go for
// the standby, admit.go and fence.go for the source, and watch.go for the time after a cluster has taken the
// writes.
package role
