// Package maintenance runs the background jobs of a node. Package replica owns it, and is its only way to the Raft log.
//
// Every node trims old history and scrubs its data (upkeep.go), and compares digests with the others (digests.go). The
// leader also sets the cluster clock (clock.go), expires keys, compacts history and raises the feature level (leader.go),
// expires leases (leases.go), and transfers leadership if its disk is full or slow (handover.go).
package maintenance
