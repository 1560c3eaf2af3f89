package fsm

import (
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/kv"
)

// Active reports whether the cluster passes /readyz?active. It never waits.
func (rd *Reader) Active() bool {
	p := rd.pub.Load()
	if p.Level < feature.ActiveBit {
		return p.role.isActiveWithoutBit(p.Rev)
	}
	return p.role.Active
}

// isActiveWithoutBit is the rule below feature.ActiveBit, for a cluster at the revision rev.
func (r *roleState) isActiveWithoutBit(rev kv.Revision) bool {
	return r.takesWrites() && !r.Restored && rev > mvcc.FirstRevision
}

// keepActive is called before the feature level rises to level. It gives the bit to a cluster that is active without
// it, and to an empty source, which its first key would have made active.
func (b *batch) keepActive(level uint64) {
	next := *b.f.metadata.role
	emptySource := next.takesWrites() && !next.Restored && len(next.Standbys) > 0
	next.Active = emptySource || next.isActiveWithoutBit(b.f.state.Rev)
	if next.Active && b.f.state.Level < feature.ActiveBit && level >= feature.ActiveBit {
		b.setRole(next)
	}
}

// settleActive sets the bit of next, which is about to replace the role.
func (b *batch) settleActive(next *roleState, forced bool) {
	if b.f.state.Level >= feature.ActiveBit {
		next.SettleActive(b.f.metadata.role.Record, forced)
	}
}

// markRestored applies command.RestoreOfStandby, which only version 0.3.0 proposes.
func (b *batch) markRestored() {
	next := *b.f.metadata.role
	if !next.Restored && !next.Vouched && next.takesWrites() && len(next.Standbys)+len(next.Watches) == 0 {
		next.Restored = true
		b.enterRole(next)
	}
}
