// Package tempindex sorts more keys than fit into memory, in a temporary database. A restore with --prefix and an
// import of etcd's file use it.
//
// Invariant: the last value that is set for a key holds, although a commit of the engine may change a key only once.
package tempindex
