// Package tree reads and maintains the memtables and levels of an open Badger database, in place of Badger. Writes go to a
// memtable. A full memtable is flushed as a table of level 0, and a full level is compacted into the next one. A read
// searches from the newest data to the oldest. Badger keeps the write-ahead log and the manifest.
//
// docs/develop/storage.md describes the design, and docs/design/storage.md the reasons.
//
// Invariants:
//
//   - newest first: of two versions of a key, the newer one is never on a deeper level. Below level 0, all versions of a key
//     on one level are in one table.
//   - top down: a compaction adds its tables to the lower level before it removes the upper ones, and a read pins the
//     levels from the top down. So a read misses no key that is moving.
//   - durable before named: a table is synced before the manifest names it, and the tables that it replaces are deleted
//     only after that.
//   - first error is final: an error of a read, a flush or a compaction is reported to the owner, and leaves the files as
//     they are.
//
// Badger itself builds each table in a buffer that doubles, which takes a fifth of a busy node's CPU time.
package tree
