// Package backupstream reads backups out of a node's state machine, as streams of entries. Package backup encodes them.
//
// Opener.Open starts every kind of backup. Suppose that revision 2 puts a and b, 3 puts a again, and 4 deletes a:
//
//	Options{}                         a full backup:          b
//	Options{Revision: 3}              an earlier one:         a, b
//	Options{Since: 2}                 an incremental backup:  the deletion of a
//	Options{Since: 2, Journal: true}  a journal:              a, the deletion of a
//
// A Series turns a standby's query into a sequence of such backups. The package sees the state machine only through a
// Reader. It changes no data, checks no permission, and does not wait until the node is up to date.
//
// Invariant (corruption does not spread): a backup whose entries do not match the key count and the digest ends with a
// corruption error, and the node stops.
package backupstream
