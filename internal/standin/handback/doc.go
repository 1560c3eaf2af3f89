// Package handback gives the data directory of a stopped stand-in to etcd, with all of Sett's writes.
//
// A member knows neither how far the others have come, nor whether its last entries are committed. So it leaves the
// decision to etcd's Raft: its database has its whole log, and its log of etcd ranks as its log of Sett does (see
// position). The leader that etcd elects has every acknowledged write, and sends its database to the members that
// differ. ADR 0060 has the reasons.
//
// Invariants:
//
//   - etcd's voters are Sett's, so no mix of both programs has two quorums.
//   - The cluster has a new id, so members of etcd that never moved to Sett can't take part.
//   - Sett's data is only read.
package handback
