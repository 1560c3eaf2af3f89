// Package badgerhook reaches the unexported parts of Badger v2.2007.4. Sett reads, flushes and compacts Badger's tables
// itself (see package tree), and Badger has no API for that. This package links twelve of its functions, finds some of
// its fields by reflection, and mirrors two of its structs. It offers these as ordinary methods, and decides nothing.
//
// Invariants:
//
//   - one door: no other package uses unsafe, reflect or go:linkname on Badger.
//     (Package raftstore uses reflect on raft-badger, only to get its *badger.DB.)
//   - no pointer escapes: no method returns the address of one of Badger's fields. Each takes Badger's lock itself, unless
//     its comment says what the caller must rule out.
//   - checked against the source: the compiler can't check a linked signature or a mirrored struct, so a test compares
//     both with Badger's source. Each open checks the other fields by name and type.
package badgerhook
