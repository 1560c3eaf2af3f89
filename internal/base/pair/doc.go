// Package pair is the contract between a standby's follower, its own store and its source
// (docs/adr/0069-standby.md). It has no behaviour.
package pair
