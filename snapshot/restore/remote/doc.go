// Package remote is the restore.Destination that the Go client reaches.
//
// # Merges
//
// A merge compares a source with a running cluster, and changes single keys. Its memory is constant.
//
// A job reads the source into an index, compares, and reads the source again for the values that differ:
//
//	transfer                reads of the cluster  writes
//	restore of a prefix     the range             a bulk load, then a search for other writers
//	restore of missing keys the range's keys      guarded transactions
//	import                  the source's keys     a bulk load
//	import of an increment  the same, and history guarded transactions
//
// Invariants:
//   - (this side wins) An incremental backup changes a key only if the cluster is known not to have changed it.
//   - (no silent mixture) A restore of a prefix succeeds only if the range equals the source after its last write.
//
// # Comparisons
//
// An [Index] finds the differences between a source and live data, and the changes that remove them. It keeps the
// source's keys and hashes in the temporary store, so its memory is constant. The values come from a second reading.
//
// The merge supplies the live data.
package remote
