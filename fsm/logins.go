package fsm

import (
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/kv"
)

// A login carries the access revision at which it began, and ends when its user gets a higher kv.Token.Since. Its
// signing key may outlive the cluster.
//
// Invariant (logins stay ended): a cluster that continues another one has a higher access revision.
const (
	// lostAccessChanges exceeds the number of changes of tokens that the survivor of a lost quorum can lack.
	lostAccessChanges = 1_000_000
	// maxSince leaves room for more changes below 2^53, because a login has its revision as a float64.
	maxSince = 1<<53 - 1<<40
)

// skipAccessRevisions raises the access revision by n, and at least to the cluster time in microseconds, which no lost
// cluster has reached. It ends no login.
func (b *batch) skipAccessRevisions(n uint64) {
	if b.f.state.Level < feature.EndedLogins {
		return
	}
	next := *b.f.metadata.access // readers hold the old one
	next.Changes = max(next.Changes+n, min(b.f.state.Clock*1000, maxSince))
	b.set(metaAccess, codec.EncodeJSON(next.accessJSON))
	b.f.metadata.access = &next
}

// bringSince returns the Since that c brings for a user of another cluster, or 0, and raises the revision above it.
func (a *accessTable) bringSince(c kv.AccessChange) uint64 {
	if c.SetToken == nil || !c.SetToken.User {
		return 0
	}
	since := min(c.SetToken.Since, maxSince)
	a.Changes = max(a.Changes, since)
	return since
}

// NeverRevoked returns kv.AccessState.NeverRevoked.
func (a Access) NeverRevoked() bool { return a.a.NeverRevoked }
