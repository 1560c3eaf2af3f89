// Package faulttest tests real `sett` processes under the faults of real machines, with clients writing all the time:
// kill -9 of one node, of the leader or of all three at once, a second kill during the restart, and the loss of a data
// directory.
//
// The tests build the binary once and run three nodes on loopback, with a cluster secret, TLS and tokens. They use only the
// command line, the HTTP API and the metrics. test/blackbox checks the guarantees.
//
// A plain `go test` runs the quick tests, which need no root. These environment variables change what runs:
//
//	TEST_LONG=1           runs all tests; those with disks, firewall rules or cgroups of their own need root
//	SETT_FAULT_KILLS=N    number of kills; default 30
//	SETT_FAULT_LEADERS=N  number of lost leaders
//	SETT_FAULT_KEYS=N     number of keys before the timed restart; default 100 000
//	SETT_FAULT_SEED=N     reproduces a plan; each run prints its seed
//	SETT_FAULT_BINARY=P   tests this binary instead of one built from the sources
//
// The seed decides the order, the victims and the phases of a plan. The exact moments depend on the machine.
// The phases are append, apply, snapshot, install and the collection of value logs. One without a kill fails the test.
package faulttest
