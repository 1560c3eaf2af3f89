// Package replica offers every operation of the store as a typed call, on any node. It serves reads from this node's
// disk after it has asked the leader for a read index. It sends writes and cluster changes to the leader. Protocols such
// as httpapi only translate requests and answers.
//
// Only this package finds the leader, decides whether a request may be repeated, and derives the outcome of a request
// from an error:
//
//   - leader.go finds the leader and contains the only retry loop.
//   - write.go encodes commands. lead.go runs on the leader: it checks commands and proposes them.
//     admit.go reserves the disk space and memory of a transaction before that.
//   - read.go waits until this node may serve a read. watch.go does the same for watches.
//   - restore.go replaces all data by a backup. members.go changes the cluster.
//   - status.go describes this node and says whether it is ready. duty.go chooses the node for a scheduled backup.
//   - chores.go runs the leader's background work: clock, expiry, compaction, feature level. For it, room.go tracks the
//     free space on all disks, slowdisk.go notices a slow one, and settings.go logs changed settings.
//   - upkeep.go and digests.go run on every node. They delete old history, and verify this node's data.
//
// A request is forwarded at most once: a node executes another node's request itself or rejects it. A request whose
// outcome is unknown is repeated only if it has an idempotency key, or if applying it twice has the same effect.
//
// The caller opens and closes the state machine, consensus and membership.
package replica
