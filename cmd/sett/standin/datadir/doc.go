// Package datadir moves and fences the files of a data directory, so that only etcd or only Sett can start on it. It
// reads none of etcd's files. Package takeover decides when the owner changes.
//
// While Sett owns the directory, two plain files fence it. The program etcd stops at "proxy", with or without member/.
// Programs that embed etcd, etcd's tools and jobs that copy the database stop at "member/snap", where they expect a
// directory. The log's directory is empty, so that etcd can use it again with a restored snapshot.
// Sett's own data is in member/sett; see [Data].
//
// Invariants:
//
//   - one owner: the program etcd starts only on files that are complete and current.
//   - etcd's own files are renamed, and never changed or deleted.
//   - Each step is durable before the next begins. After a crash, Fence gives the directory to Sett.
//
// Neither the data directory, nor member/, nor the log's directory is renamed, so each may be a link or a mount point.
package datadir
