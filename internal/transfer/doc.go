// Package transfer is the only way by which data enters a cluster from outside.
//
// A [Source] is data in any format, and a [Destination] is a cluster. [Decide] turns what is known of both, and the
// [Options], into a [Plan] or a refusal. A [Job] runs the plan. Each command and route is a preset of the options.
//
// The package reads no format and opens no connection. Its folders do:
//
//	source                  opens any address
//	format                  recognizes the formats
//	sett badger etcd json   read one format each
//	remote                  is the Destination behind the Go client; [Local] is a node's own
//	merge                   changes single keys of a running cluster
//	scratch                 is the temporary store, which is always encrypted
//
// Invariants:
//   - (closed before readable) The users of a source are in force before a client can read its keys.
//   - (all or nothing) From feature level 5, a replacement that fails has changed neither keys nor users.
package transfer
