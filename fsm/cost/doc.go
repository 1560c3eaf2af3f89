// Package cost estimates the disk space and the memory that a transaction needs, so that the leader can reserve them before
// it proposes the transaction.
//
// Invariants:
//
//   - an upper bound: on the data that was read, the commit is no bigger than Cost.DiskBytes.
//   - bounded work: an estimate reads no more records than the transaction may visit, and no value in pieces.
//   - not replicated: no result of a command depends on an estimate.
package cost
