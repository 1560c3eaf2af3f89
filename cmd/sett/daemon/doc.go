// Package daemon runs a node as a process, for sett serve and sett etcd. Package node starts and stops a node. This
// package has everything that exists once in a process: signals, the memory limit, the garbage collector, the debug
// port and systemd.
//
// Invariants:
//   - The first SIGINT or SIGTERM stops the node in order. The second ends the process at once.
//   - An orderly stop exits with 0, also while the node starts or waits.
//   - After [CatchHangups], neither SIGHUP nor a closed output ends the process.
package daemon
