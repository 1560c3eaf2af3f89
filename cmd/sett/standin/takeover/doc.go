// Package takeover passes a data directory from etcd to the stand-in, and back. docs/design/etcd.md has the reasons.
//
// # From etcd
//
// A [Takeover] lets the stand-in continue a cluster of etcd from its data directories.
//
// The members form an ordinary, empty cluster, and serve no client. Each reports how far its database and its log of
// etcd reach. A member with complete data restores it through Raft, copies users, roles and member ids, and finally
// stores etcd's cluster id. All steps can be repeated, so after a crash any member starts over. A member that has
// applied that last command fences its directory (see package datadir). The cluster opens once a quorum of etcd's
// voters is fenced.
//
// Invariants:
//
//   - etcd's files never change, and etcd can start on them until the member has their data.
//   - A cluster opens only if its data has every write that etcd may have acknowledged (see choose).
//   - Sett's data is never deleted. A restore of etcd's files moves it aside.
//
// Each member applies the end of etcd's log in memory (package etcdreplay).
//
// # Back to etcd
//
// [HandBack] gives the data directory of a stopped stand-in to etcd, with all of Sett's writes.
//
// A member knows neither how far the others have come, nor whether its last entries are committed. So it leaves the
// decision to etcd's Raft: its database has its whole log, and its log of etcd ranks as its log of Sett does (see
// logEnd). The leader that etcd elects has every acknowledged write, and sends its database to the members that differ.
//
// Invariants:
//
//   - etcd's voters are Sett's, so no mix of both programs has two quorums.
//   - The cluster has a new id, so members of etcd that never moved to Sett can't take part.
//   - Sett's data is only read.
package takeover
