// Package engine stores the state machine's data in Badger. No other package opens that database. The engine keeps
// the newest value of each key, in atomic commits, and offers consistent readers, exports and restores. It also keeps
// the use of disk and memory bounded. It does not interpret keys and keeps no history; the state machine does both.
//
// Commits: one Writer at a time collects changes and a small value, the state of the commit. Commit makes all changes
// visible at once, whatever their size. If the process is killed, a commit is kept as a whole or lost as a whole. A
// commit is durable only after Sync. A power cut loses at most the newest commits, each as a whole: Badger puts each
// transaction into one table, together with the commit's state, and writes the tables in the order of commits. The
// sequence number of a commit is its Badger timestamp and never leaves the node. A commit that is too big for one
// Badger transaction is written in parts and synced; Open rolls back an incomplete one. See
// docs/design/storage.md. A caller with a log of its own turns the write-ahead log off with Writer.Replayable.
//
// Readers: Engine.Read opens a reader of the newest commit and never waits for a writer. An open reader keeps
// replaced values on disk, so its lifetime is bounded. Every stored value has a checksum over its key and value, and
// every read verifies it. Corruption is reported as ErrCorrupt, never as a missing key. Open does not read all data:
// each block of a table is verified each time it is read from its file (tree.Tree).
//
// Failures: the first error of a write, a sync, or a read, flush or merge of tables is final (supervisor.Supervisor). The
// engine reports it to Config.OnFatal once and rejects every later call, because Badger acknowledges writes after an error
// and loses them at the next start. The process must exit.
//
// The package is not meant as an API. Its callers are fsm (apply and reads) and snapshot (export, restore, generations).
package engine
