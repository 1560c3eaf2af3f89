// Package scratch holds temporary copies of users' data, such as a pipe that must be read twice.
//
// Invariant (nothing stays): a [File] has no name, so the system frees it however the process ends. It is encrypted
// with a key that exists only in memory, because its content may come from an encrypted backup or database.
//
// A File has no checksum.
//
// # Sorted keys
//
// An [Index] sorts more keys than fit into memory, in a temporary database.
//
// The database is encrypted with a key that exists only in memory. The files of a killed process are therefore
// unreadable, and the next OpenIndex in the same directory removes them.
//
// Invariant: the last value that is set for a key holds, although a commit of the engine may change a key only once.
package scratch
