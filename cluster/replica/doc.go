// Package replica offers every operation of the store as a typed call, on any node. It serves reads from this node's
// disk after it has asked the leader for a read index. It sends writes and cluster changes to the leader. Protocols such
// as httpapi only translate requests and responses.
//
// Only this package finds the leader, decides whether a request may be retried, and derives the outcome of a request
// from an error:
//
//   - retry.go finds the leader and contains the only retry loop. access.go checks permissions.
//   - txn.go executes a transaction, alone or in a batch.
//   - write.go sends commands. onleader.go runs on the leader: it checks commands and proposes them. Before that,
//     admit.go reserves memory and disk space, which diskbudget.go tracks for all voters.
//   - read.go waits until this node may serve a read, with readindex.go. watch.go does the same for watches.
//   - restore.go replaces all data by a backup. members.go changes the cluster. status.go describes this node.
//   - standby.go carries the requests of package standby to the leader. standbystore.go and feed.go give it the data.
//   - jobs.go connects the background jobs of cluster/maintenance.
//
// A request is forwarded at most once: a node executes another node's request itself or rejects it. A request whose
// outcome is unknown is retried only if it has an idempotency key, or if applying it twice has the same effect.
//
// The caller opens and closes the state machine, consensus and membership.
package replica
