// Package rolling saves backups, also of each node in turn, and does the rolling restore. It uses the Go client, and
// leaves the reading of backups to package restore.
//
// # The rolling restore
//
// A [Restore] does the work of sett snapshot rolling-restore: after a restore it gives every node an empty disk,
// one at a time. Its caller restores the backup, and a [Replacer] stops and starts the nodes.
//
// Invariant (removal first): a disk is erased only after the leader has confirmed the removal of its server. A quorum
// of the other voters then has all acknowledged writes.
//
// Invariant (one at a time): a server is removed only while all other members are ready.
//
// Invariant (one restore): the cluster records a run before its restore begins. While that run is unfinished, no other
// restores again without --restart, because that would discard the writes since.
//
// Invariant (one runner): each removal follows a conditional write of that record, which fails once another run has
// taken over.
package rolling
