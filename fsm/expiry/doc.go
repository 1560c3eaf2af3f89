// Package expiry tells the leader which leases and keys end next. Apply never uses it: the commands name what ends.
//
// # Leases
//
// A [LeaseTimer] times the leases on the leader (docs/design/data.md). The timer is not replicated, and writes nothing. A term
// begins with an empty timer, which loads the lease table on demand and in the background. A lease ends only by the
// command that Due returns.
//
// Invariant (no early end): a short lease ends no sooner than its ttl after the start of the timer. A renewal is
// acknowledged only after a quorum has confirmed that no later leader existed when it arrived. The timer of every later
// leader therefore starts after the renewal, and grants the full ttl without knowing of it.
//
// # Keys
//
// [Lanes] chooses the keys that the leader deletes next while it has a backlog of expired keys. It only reads.
//
// The index of expiries is ordered by time, so 100 000 due jobs in mail/_idle/ would keep an expired key in sessions/
// readable until all of them are deleted. Instead, each directory gets a lane: the part of the index from its first
// to its last expired key. The lanes take turns, and each yields its own keys, oldest first.
//
// Invariant (a backlog delays only itself): an expired key waits for one turn of each other lane at most, and for the
// older keys of its own.
package expiry
