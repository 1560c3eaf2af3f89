// Package command is the format of the Raft log: entries, the commands in them, and their results. It encodes, decodes and
// validates. It reads no data and applies nothing.
//
// An entry holds whole commands, or one chunk of a big one (Staging). A command is a kind and a body, which a permit and an
// idempotency key may precede (Parse).
//
// Invariants:
//
//   - released bytes stay: what a released version wrote is decoded to the same command. Golden files hold this.
//   - everything has a level: each kind names the feature level from which it may be proposed.
//   - valid commands stop no node: a command that an encoder returns, or that Check accepts, can be applied.
package command
