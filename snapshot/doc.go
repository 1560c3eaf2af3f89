// Package snapshot keeps the state machine's database in generation directories, labels the database with the Raft snapshot
// that it includes, and copies whole databases between servers as verified streams.
//
// The folder has every other copy of the data too. schedule saves backups at a target, and archive names the files
// there. restore plans and runs restores and imports, and setup their tokens. jsonfile and etcdfile are foreign
// formats. These packages touch files and buckets. They reach a cluster only through the Go client, or through an
// interface that their caller gives them.
//
// Layout of the directory that OpenStore opens:
//
//	CURRENT          names the current generation; replaced by rename only
//	gen-<hex>/db     the database of a generation, owned by package engine
//	gen-<hex>/label  describes the Raft snapshot that the database includes; replaced by rename only
//	gen-<hex>/COPY   exists while the database is an unconfirmed copy of another server's
//
// Taking a Raft snapshot syncs the database and writes the label. It reads no data, so its cost does not grow with the
// data. The content is read only when a follower needs it, from the live database as of one commit. An install writes into
// a new generation with Badger's Load, verifies the stream, reads the new database back from disk, and then replaces
// CURRENT.
//
// Invariants:
//
//   - data before log: a label is written only after the database is synced.
//   - label fits content: the label and the content of a stream come from one capture.
//   - switch by rename: only a verified generation becomes current. Before the rename of CURRENT the old state is complete,
//     after it the new one.
//   - corruption does not spread: the receiver lets the Source check the content. After a failed install the sender
//     does so too, and ends its process if it finds corruption.
//
// The package does not interpret keys, does not decide when a snapshot is taken, and does not apply entries. Package fsm is
// its Source and calls Commit and Switch. Package consensus passes Store.Raft to raft. Offline tools use Peek and
// PeekLabel. Only raft.go imports hashicorp/raft. The package is not meant as an API.
//
// The sender does not use Badger's Backup, which encodes each record five times. For a key with 1 000 versions of 256
// KiB, its live heap is 321 MiB instead of 30.
package snapshot
