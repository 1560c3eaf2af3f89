// Package takeover lets the stand-in continue a cluster of etcd from its data directories.
//
// The members form an ordinary, empty cluster, and serve no client. Each reports how far its database and its log of etcd reach.
// A member with complete data restores it through Raft, copies users, roles and member ids, and finally stores etcd's
// cluster id. All steps can be repeated, so after a crash any member starts over. A member that has applied that last
// command fences its directory (see package datadir). The cluster opens once a quorum of etcd's voters is fenced.
//
// Invariants:
//
//   - etcd's files never change, and etcd can start on them until the member has their data.
//   - A cluster opens only if its data has every write that etcd may have acknowledged (see choose).
//   - Sett's data is never deleted. A restore of etcd's files moves it aside.
//
// Each member applies the end of etcd's log in memory (ADR 0061).
package takeover
