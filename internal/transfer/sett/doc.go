// Package sett finds, lists and reads Sett's own backups. Package backup has their format,
// and backup/target the places where they are kept.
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
package sett
