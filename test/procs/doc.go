// Package procs starts the real processes of tests and benchmarks. It builds sett, gives each node ports, a data
// directory and a log, and starts, signals and kills it. It sends no requests: package blackbox waits for readiness and
// leaders.
//
// A Process is one run of any program. A Node is a `sett serve` that can be started many times. A Cluster is the nodes
// of one test.
//
// Invariants:
//   - On Linux a process ends when this program does, however that ends. Its process group ends with it.
//   - A node and a command get no SETT_ variable unless the caller adds it. Such a variable may name a real cluster.
//   - No two nodes get the same port, even if different programs start them.
//   - The package and its tests import only the standard library, because the module scripts/conformance links to it.
package procs
