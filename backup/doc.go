// Package backup defines the format of backup files. A file has a header, one entry for each key, and an end record.
// The entries are a Badger backup stream. Badger can load that stream, but not the whole file.
// docs/reference/backup-format.md has the details.
//
// A full backup holds all keys at one revision. An incremental backup holds the changes after the revision of an earlier
// backup. A chain is a full backup followed by its incremental backups, concatenated in order. Each file
// of a chain may be plain or compressed.
//
// [Write] and [WriteCompressed] write a file from a [kv.Backup]; [Secret.Encrypt] encrypts it. To read a chain, pass it
// through [Unwrap] to [NewReader]. Writing and reading use constant memory.
//
// Invariants:
//
//   - Reading a chain fails if a file is truncated, corrupt, out of order, or from another cluster than the first.
//   - A backup holds only keys, values, their attributes and their leases: no settings, members or stored results of writes.
//     A scheduled backup begins with a manifest, which has the settings, and which [Unwrap] skips.
//
// The package does not access a store. Package fsm produces a backup's content and restores it.
package backup
