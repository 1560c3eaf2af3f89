// Package etcd reads all keys and leases of etcd as a full backup, with their revisions and versions. [Dial] reads a
// running cluster, and [Open] a snapshot or a member's db file. Both also read users and roles, but no history. A
// [Client] reads a running cluster repeatedly, for a standby.
//
// Memory grows with the number of leases, but not with the keys or their values.
//
// A [RestoreSource] reads a snapshot of etcd, or a running one, as a restore.Source.
package etcd
