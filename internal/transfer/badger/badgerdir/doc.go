// Package badgerdir makes a backup of the closed Badger v2 database of another program, with Badger's own Backup.
//
// Invariants:
//
//   - No file of the database changes, and none is added or removed.
//   - A missing or corrupt table is an error, and so is a corrupt value. A value whose log is missing becomes an empty
//     one in the backup, which badgerfile's Record.Hollow detects.
package badgerdir
