// Package integrity checks that the data store holds what the log has put there. A checksum shows changed bytes, but not a
// record that is missing or stale. So each change also updates a Digest of all keys, and reading the keys must give the
// same digest: in the background (Scrub), in a received snapshot (Verify), and in a backup (Tally).
//
// Invariants:
//
//   - same data, same digest: it depends only on the keys of a revision, not on the order or the bundling of changes.
//   - checks read the disk: no check uses a cache of records, and none writes.
package integrity
