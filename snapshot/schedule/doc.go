// Package schedule makes backups of the cluster at intervals, verifies them and deletes old ones.
//
// Every node runs a Schedule. Store.OnDuty decides which node makes a backup, and the target's listing tells whether it was
// made. If the nodes disagree about which one is on duty, for instance during
// a leader change, two of them may make a backup each.
//
// Between the full backups, the leader saves all changes in journals. It continues the newest journal at the target. A deposed
// leader does no harm, because it saves only committed changes, and journals may overlap.
//
// The leader also checks that a restore of the present would work, and starts a new chain if not. State has the result.
//
// Invariants:
//
//   - Only backups of this cluster are deleted, and only after a newer one was read back from the target and verified.
//   - A journal is deleted only after all full backups that it continues.
//   - A target that fails or does not respond costs the node no more than the memory of one backup and a log line.
package schedule
