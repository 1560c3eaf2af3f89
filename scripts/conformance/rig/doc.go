// Package rig starts the clusters and programs that the conformance suites run against.
//
// The server is the program that CONFORMANCE_SERVER names. It gets etcd's flags, so the suites can run against etcd itself too.
package rig
