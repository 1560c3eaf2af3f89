// Package source opens the data that a user names, in any format.
//
// Invariant: all files exist before the first one is read, so a misspelled name does not end a long restore.
//
// # Sett's backups
//
// Package backup has the format of Sett's own backups, and snapshot/target the places where they are kept.
//
// A [Chain] is a backup and the increments that continue it. Each of its files is a path, an s3:// address or standard
// input, and may be compressed or encrypted. The chain decrypts and decompresses them one after another, and reads the
// result as one stream. It remembers where each file begins, so that it can name the file that has an error.
//
// Invariants:
//   - At most one file of a chain is open. It is opened when its first byte is needed, because servers close
//     downloads that nobody reads.
//   - An error in a file of a chain names that file, and does not match kv.ErrInvalidArgument. So a caller can tell a
//     corrupt backup from a wrong argument.
//
// # Badger's backups
//
// A badgerSource reads backups and directories of Badger as a restore.Source.
//
// Invariants:
//
//   - The whole input is read and checked before the cluster changes. Input that can be read only once is copied to a
//     temporary file for that.
//   - Only the newest version of a key reaches the cluster.
//   - A key that the cluster can't hold is reported, and ends the import unless the caller has asked to skip it.
//   - Memory grows with the largest value that is kept, but not with frames or with the number of keys.
//
// # Badger's directories
//
// A badgerDatabase makes a backup of the closed Badger v2 database of another program, with Badger's own Backup.
//
// Invariants:
//
//   - No file of the database changes, and none is added or removed.
//   - A missing or corrupt table is an error, and so is a corrupt value. A value whose log is missing becomes an empty
//     one in the backup, which badgerfile's Record.Hollow detects.
//
// # JSON
//
// A jsonSource reads the JSON of Sett, Consul and etcd as a restore.Source.
//
// A bulk load sends the lines as they arrive. Every other use needs each key once and in order, so the lines are
// sorted in the temporary store first.
package source
