// Package restore is the only way by which data enters a cluster from outside.
//
// A [Source] is data in any format, and a [Destination] is a cluster. [Decide] turns what is known of both, and the
// [Options], into a [Plan] or a refusal. A [Job] runs the plan. Each command and route is a preset of the options.
//
// The package reads no format and opens no connection. Below it, source opens any address, etcd reads a snapshot of
// etcd or a running one, and remote is the Destination behind the Go client. [Local] is a node's own.
//
// Invariants:
//   - (closed before readable) The users of a source are in force before a client can read its keys.
//   - (no unwanted effect) An objection of the plan or the source stops a transfer before its first change.
//   - (all or nothing) A replacement that fails has changed neither keys nor users.
package restore
