// Package badgerkit opens, checks, recovers, watches and closes the Badger databases of a node. It does not interpret
// their content. Its only callers are engine (the data store) and raftstore (log and stable store).
//
// A database is opened in these steps:
//
//	NewSupervisor (free space) → CheckTables → Recover or RecoverInspect → the caller's open, in Guard → Supervisor.Start
//
// After that the Supervisor makes the first error final, detects hanging writes and a nearly full disk, collects the
// value logs, and closes the databases in order.
//
// Errors: only corrupt files match ErrCorrupt. The normal traces of a crash, and errors of the environment, don't. A
// start reads only the index and a few blocks of each table. Badger does not find the keys of a corrupt block and
// returns no error, so all reads go through a Tree, which compares each block with its checksum each time it reads it.
// If a value log is synced after every write, its last write may be torn, because it was not acknowledged.
//
// Tables: a Tree writes the memtables to disk (flush.go), compacts the levels (compact.go) and deletes value-log files
// (droplog.go) in place of Badger. Each error of these is final. The unexported parts of Badger that this takes are in
// internals.go, linked.go and batch.go. See docs/adr/0042-own-flushes-and-compactions.md.
//
// Invariant (two-crash recovery): Badger v2 moves its replay head forward before the entries of a transaction are in
// the memtable. If a replay fills a memtable, the flush can record a head that lies beyond entries which exist only
// in memory. The next crash then loses a part of an acknowledged, synced transaction in the middle of history.
// Recover replays into a memtable that the replay cannot fill, and closes the database. The close flushes everything
// and only then moves the head. If Recover is killed, it can be retried.
package badgerkit
