// Package recovery brings a Badger database from whatever a crash has left to a state in which it can be opened, or reports
// that it is corrupt. Badger's own open can't be trusted with that: it cuts a value log at the first entry that it can't
// read, and it panics over a corrupt table.
//
// A database is opened in these steps:
//
//	supervisor.New → dbdir.CheckTables → Recover or RecoverInspect → the caller's open, in Guard → Supervisor.Start
//
// A start reads only the index and a few blocks of each table. The other blocks are verified when they are read.
//
// Invariant (only the last write may be torn): if a value log is synced after every write, a crash can tear only its last
// write, which was not acknowledged. Any other unreadable entry that a replay needs is corruption.
//
// Invariant (two-crash recovery): Badger v2 moves its replay head forward before the entries of a transaction are in
// the memtable. If a replay fills a memtable, the flush can record a head that lies beyond entries which exist only
// in memory. The next crash then loses a part of an acknowledged, synced transaction in the middle of history.
// Recover replays into a memtable that the replay cannot fill, and closes the database. The close flushes everything
// and only then moves the head. If Recover is killed, it can be retried.
package recovery
