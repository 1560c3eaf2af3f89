// Package tempindex sorts more keys than fit into memory, in a temporary database.
//
// The database is encrypted with a key that exists only in memory. The files of a killed process are therefore
// unreadable, and the next Open in the same directory removes them.
//
// Invariant: the last value that is set for a key holds, although a commit of the engine may change a key only once.
package tempindex
