// Package histories records the requests and responses of clients of a cluster. It has the models with
// which porcupine checks these histories for linearizability. The tests with in-process clusters and
// the fault tests with real processes use it.
package histories
