// Package faulttest tests real `sett` processes under the faults of real machines, with clients writing all the time:
// kill -9 of one node, of the leader or of all three at once, a second kill during the restart, and the loss of a data
// folder.
//
// The tests build the binary once and run three nodes on loopback, with a cluster secret, TLS and tokens. They use only the
// command line, the HTTP API and the metrics. internal/testing/blackbox checks the guarantees.
//
// A plain `go test` makes a few kills. Environment variables change that:
//
//	SETT_FAULT=ci        the length of a CI run: 50 kills, 100 000 keys
//	SETT_FAULT_KILLS=N   number of kills
//	SETT_FAULT_KEYS=N    number of keys before the timed restart
//	SETT_FAULT_SEED=N    repeats a plan; each run prints its seed
//	SETT_FAULT_BINARY=P  tests this binary instead of one built from the sources
//
// The seed decides the order, the victims and the phases of a plan. The exact moments depend on the machine.
package faulttest
