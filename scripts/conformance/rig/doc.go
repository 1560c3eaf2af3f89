// Package rig starts the clusters and programs that the conformance suites run against.
//
// The server is the program that CONFORMANCE_SERVER names. It gets etcd's flags, so the suites can run against etcd itself too.
//
// _procs is a symbolic link to test/procs. An import of that path would need Sett's module, whose
// requirements would raise the versions of etcd and of other modules here.
package rig
