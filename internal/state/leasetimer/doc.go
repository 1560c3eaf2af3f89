// Package leasetimer times the leases on the leader (ADR 0040). The timer is not replicated, and writes nothing. A term begins
// with an empty timer, which loads the lease table on demand and in the background. A lease ends only by the command that Due
// returns.
//
// Invariant (no early end): a short lease ends no sooner than its ttl after the start of the timer. A renewal is
// acknowledged only after a quorum has confirmed that no later leader existed when it arrived. The timer of every later
// leader therefore starts after the renewal, and grants the full ttl without knowing of it.
package leasetimer
