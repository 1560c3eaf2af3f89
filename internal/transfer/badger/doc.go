// Package badger reads backups and directories of Badger as a transfer.Source.
//
// Invariants:
//
//   - The whole input is read and checked before the cluster changes. Input that can be read only once is copied to a
//     temporary file for that.
//   - Only the newest version of a key reaches the cluster.
//   - A key that the cluster can't hold is reported, and ends the import unless the caller has asked to skip it.
//   - Memory grows with the largest value that is kept, but not with frames or with the number of keys.
package badger
