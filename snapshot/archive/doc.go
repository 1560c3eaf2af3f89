// Package archive names the files at a backup target, and finds the chain that restores a moment. Package snapshot/schedule
// writes the files.
//
// A target has full backups and journals. A journal is an incremental backup that has every change of some revisions, and
// whose manifest has their times. Journals may overlap each other and the full backups.
//
// A Checker runs the same planning on a node. It knows encrypted files by their receipts.
//
// Invariants:
//   - A chain has every revision after its full backup exactly once. A moment in a gap is an error.
//   - The names alone tell which files are still needed, because a node can't read encrypted files.
package archive
