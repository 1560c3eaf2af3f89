// Package supervisor watches the open Badger databases of one store. Badger carries on after an error of the disk, and
// waits for ever if the disk hangs. A Supervisor turns both, and a lack of free space, into one failure that ends the
// process. It also holds writes back while level 0 is full, deletes old value logs, and closes the databases in order.
//
// Each call of a database runs between Database.Enter and Leave, and each write within Database.Write.
// One type has all these tasks, because the order in which they stop is the hard part. Full merges are left to the
// engine, which alone knows what is garbage.
//
// Invariants:
//
//   - first error is final: after a failure no write is acknowledged, and no database is closed. The next start recovers it.
//   - space for compaction: only compactions free space, so writes must leave the space that those need.
//   - no close under a call: a database is closed or replaced only while no call is in progress.
package supervisor
