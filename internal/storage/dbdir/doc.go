// Package dbdir knows the directory of a Badger database: the options with which Sett opens one, its manifest, its key
// registry, the names of its value logs, and the marks that one run leaves for the next. It opens no database and reads no
// table. The other packages of the storage layer build on it, and share its errors.
//
// Invariants:
//
//   - only corrupt files match ErrCorrupt: the normal traces of a crash don't, nor does a wrong key or an error of the
//     environment. A node gives up corrupt data, so a wrong verdict would destroy data that can still be read.
//   - check before the open: an open deletes the tables that the manifest does not name, and removes the traces of a crash.
//     Call WasCleanClose and CheckTables first.
package dbdir
