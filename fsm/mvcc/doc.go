// Package mvcc is the versioned keyspaces of the data store: the current record of each key, its history, the changes
// of each revision, and the indexes beside them (layout.go). It knows nothing of commands or Raft.
//
// An Image reads one revision from one commit. RecordWriter, BlockWriter, LeaseTable and Directories add changes to a
// commit, and GarbageFinder finds what a compaction has made removable. Attributions and UndoPlanner read the history
// for an undo.
//
// Invariants:
//
//   - one commit: the State of a commit describes exactly its records, blocks and indexes.
//   - the newest revision needs no history: its reads touch only current records and pieces.
//   - pieces never change: records share them, and they are removed with the last record that names them.
//   - no silent gaps: a missing block, piece or record is an error that matches kv.ErrCorruption.
//
// An [UndoPlan] connects the two halves of an undo: the state machine plans it from the history, and the gate writes it
// in ordinary transactions (docs/design/data.md).
package mvcc
