// Package scratch holds temporary copies of users' data, such as a pipe that must be read twice. Its subpackage
// tempindex holds sorted keys.
//
// Invariant (nothing stays): a [File] has no name, so the system frees it however the process ends. It is encrypted
// with a key that exists only in memory, because its content may come from an encrypted backup or database.
//
// A File has no checksum.
package scratch
