// Package fsm is Sett's replicated state machine. Only this package changes data, and only committed Raft entries make it
// do so. It decodes entries, evaluates commands, commits their changes, and serves reads at any revision that is kept.
//
// One delivery of entries is one commit of the engine, or several, each of which ends between two commands. A commit
// contains records, history, change blocks, metadata, stored results of idempotency keys, and the log position, revision and
// counters that belong to them (layout.go describes the keyspaces).
//
// Invariants:
//
//   - pure apply: the result of a command depends on the state and the log only, not on a clock, the configuration or the
//     environment. It does not depend on how Raft bundles entries or on earlier crashes. Only the ends of change blocks do.
//   - one commit: after a crash the store is at the end of some command.
//   - applied once: Raft delivers entries again after a start. Those that the store contains are skipped.
//   - bounded apply: work and memory are bounded for each command and each delivery. Deleted keys do not count.
//   - errors destroy nothing: an error in Apply stops the process and leaves the disk as it is.
//
// A new command needs a row in commandTypes and a file with its encoder and its apply function.
//
// How a command is applied: FSM.ApplyBatch → batch.applyCommand → txn.run on a view → batch.settle → batch.commit.
// How a key is read: FSM.Get → image.record → image.value.
//
// The package is not an API for other programs. Watch fan-out is in internal/state/watch, and the node's clock in internal/state/clock.
package fsm
