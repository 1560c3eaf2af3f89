// Package setup plans how a cluster gets the tokens, users and policies of another one (docs/design/backup.md).
//
// A [Plan] is for package restore. It never deletes a token or a policy, and never opens a closed cluster. A [Mirror]
// is for a standby, which follows deletions too.
package setup
