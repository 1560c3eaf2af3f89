// Package codec has the primitives that the stored formats share: numbers, byte strings, flags,
// JSON, times and log positions.
//
// Invariants:
//
//   - no trust in input: a decoder never panics, and allocates no more than its input could fill.
//   - nothing is skipped: an unknown version, flag or JSON field is an error that matches kv.ErrUnknownVersion. A node that
//     ignored it would diverge from the others.
package codec
