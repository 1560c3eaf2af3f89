// Package fsm is Sett's replicated state machine. Only this package changes data, and only committed Raft entries make it
// do so. It evaluates commands, commits their changes, and serves reads at any revision that is kept. The folder has its
// parts: the format of the log (command), the versioned keyspaces (mvcc), the checks of the data (integrity), the
// results of idempotency keys (results), the leader's choice of what ends next (expiry), estimates (cost), the delivery
// of events (watch), the reading of backups (backupstream), and the role in a pair of clusters (role). It touches only
// its own database, and knows neither other nodes nor clients.
//
// FSM applies the entries. Its Reader serves the reads, and has no access to the state of Apply.
//
// One delivery of entries is one commit of the engine, or several, each of which ends between two commands. A commit
// contains records, history, change blocks, metadata, stored results of idempotency keys, and the log position, revision and
// counters that belong to them.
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
// A new command needs its format in package command, and a row in appliers (docs/develop/architecture.md).
//
// How a command is applied: FSM.ApplyBatch → batch.applyCommand → txn.run on a view → batch.settle → batch.commit.
// How a key is read: Reader.Get → mvcc.Image.Record → mvcc.Image.Item.
//
// The package is not an API for other programs.
package fsm
