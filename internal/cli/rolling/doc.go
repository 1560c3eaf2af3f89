// Package rolling does the work of sett snapshot rolling-restore: after a restore it gives every node an empty disk,
// one at a time. It does not read backups, and a [Replacer] stops and starts the nodes.
//
// Invariant (removal first): a disk is erased only after the leader has confirmed the removal of its server. A quorum
// of the other voters then has all acknowledged writes.
//
// Invariant (one at a time): a server is removed only while all other members are ready.
//
// Invariant (one restore): a journal is on disk before the cluster can switch to the backup. A run that finds a journal
// does not restore again, which would discard the writes since.
package rolling
