package fsm

import (
	"cmp"
	"fmt"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/kv"
)

// changeRole applies command.StandbyChange.
func (b *batch) changeRole(to role.Record) (kv.TxnResult, error) {
	old := b.f.metadata.role
	next := *old
	next.Record = to
	switch {
	case to.Phase == kv.StandbyDraining:
		next.Final, next.Recovered = 0, old.Recovered && old.Phase != kv.StandbyFollowing
	case to.Phase == kv.StandbyAborting || to.Phase == kv.StandbyPromoting:
		next.Final = old.Final // only the end of a drain sets it
	}
	if err := cmp.Or(checkRecordSize(&to), old.checkChange(&next, b.f.state.Rev), b.checkSource(&next)); err != nil {
		return kv.TxnResult{}, err
	}
	switch {
	case old.takesWrites() && next.IsStandby():
		if err := b.checkEmpty(); err != nil {
			return kv.TxnResult{}, err
		}
		next.Blank = true
		b.ownAllAccess()
	case old.Phase == kv.StandbyFenced && next.IsStandby():
		b.setReplayed(b.f.state.Clock)
	case old.Recovered && next.takesWrites():
		return b.force(0).Txn, nil
	}
	if b.f.state.Level >= feature.Watches {
		next.Settle(old.Record, codec.TimeOf(b.f.state.Clock))
	}
	b.settleActive(&next, false)
	b.enterRole(next)
	return kv.TxnResult{}, nil
}

// checkChange returns an error unless next may follow r at the revision rev.
//
// Invariant (drained before promoted): only force makes a standby take writes without its source's last revision.
func (r *roleState) checkChange(next *roleState, rev kv.Revision) error {
	retires := r.Phase == kv.StandbyFenced && next.IsStandby()
	var problem string
	switch {
	case !r.LeadsTo(next.Phase):
		problem = "no step leads there"
	case next.IsStandby() && next.Copied && !retires && !(r.IsStandby() && r.Copied),
		!next.Copied && (next.isDrained() || r.Phase == kv.StandbyFollowing && next.Phase == kv.StandbyDraining):
		problem = "it has no whole copy of its source"
	case (retires || next.isDrained()) && next.Final != rev:
		problem = fmt.Sprintf("it is at revision %d, and the last one before the fence is %d", rev, next.Final)
	default:
		return nil
	}
	return kv.NotApplied(kv.CodeConflict, "this cluster can't go from the phase %s to %s: %s",
		cmp.Or(r.Phase, "none"), cmp.Or(next.Phase, "none"), problem)
}

// checkSource returns an error if next has another source, and the standby may not move.
func (b *batch) checkSource(next *roleState) error {
	r := b.f.metadata.role
	mayMove := b.f.state.Level >= feature.NewSources && r.Phase == kv.StandbyFollowing && next.Phase == r.Phase
	if !r.IsStandby() || r.Blank || mayMove || next.SourceID == r.SourceID && next.Source.Kind == r.Source.Kind {
		return nil
	}
	return kv.NotApplied(kv.CodeConflict, "this standby can't change its source: its data is that of %s", r.other())
}

func checkRecordSize(r *role.Record) error {
	counted := *r
	counted.Watches = nil // each was counted as a source
	if n := len(codec.EncodeJSON(counted)); n > maxRecordBytes {
		return kv.NotApplied(kv.CodeTooLarge, "the endpoints and credentials take %d bytes, more than %d; "+
			"give only the certificates that the other cluster needs", n, maxRecordBytes)
	}
	return nil
}

// checkEmpty rejects a cluster that a copy would take something from. Deleted keys count, because of their history.
func (b *batch) checkEmpty() error {
	leases, err := b.view.leases.Size()
	if s := &b.f.state; err == nil && (s.Rev != mvcc.FirstRevision || s.Keys > 0 || leases > 0) {
		return kv.NotApplied(kv.CodeConflict, "only an empty cluster can become a standby, and this one is at "+
			"revision %d with %d keys and %d leases; start a new cluster", s.Rev, s.Keys, leases)
	}
	return err
}

// enterRole stores next with the next version.
func (b *batch) enterRole(next roleState) {
	m := b.f.metadata
	next.Version = m.role.Version + 1
	if next.Phase != m.role.Phase && m.restore != nil {
		b.endRestore()
	}
	if next.IsStandby() {
		next.Revoked = nil
	}
	if next.takesWrites() {
		next.Blank, next.Recovered = false, false
		next.NeedsCertificate, next.LockedOut = false, false
	}
	if next.takesWrites() && next.Forced.IsZero() {
		watches := next.Watches
		next.Record = command.WithoutSecrets(next.Record)
		next.Watches = watches
	}
	if next.takesWrites() && !m.role.takesWrites() {
		next.Resumed.At, next.Resumed.Clock = [2]uint64{b.at.Index, b.at.Sub}, b.f.state.Clock
		b.setOwn(nil)
	}
	b.setRole(next)
}

func (b *batch) setRole(r roleState) {
	b.f.metadata.role = &r
	b.set(metaStandby, codec.EncodeJSON(r))
}

func (b *batch) compared(c kv.StandbyComparison) (kv.TxnResult, error) {
	next := *b.f.metadata.role
	next.Comparison = &c
	err := checkRecordSize(&next.Record)
	if err == nil {
		b.setRole(next)
	}
	return kv.TxnResult{}, err
}

// force ends any phase. If clients may have seen changes that this cluster lacks, it continues at the revision above or
// a higher one, and no lease can be renewed any more.
func (b *batch) force(above kv.Revision) Result {
	next, common := *b.f.metadata.role, b.f.state.Rev
	// The source may have been unfenced since the drain.
	unsure := next.Recovered || next.FencesOnReturn() && b.f.state.Level >= feature.Watches
	if !next.Blank && (next.takesRevisions() || unsure) {
		b.skipRevisions(max(min(above, kv.MaxRestoredCount), b.f.state.Rev+lostRevisions))
		next.Resumed.Forced = [2]uint64{b.at.Index, b.at.Sub}
	}
	switch now := codec.TimeOf(b.f.state.Clock); {
	case next.Blank || next.takesWrites():
	case b.f.state.Level >= feature.Watches:
		if b.f.state.Level == feature.Level5 { // nodes of that level must store the same record
			next.Unconfirmed = next.IsStandby() && next.Copied && !next.Enrolled
		}
		next.WatchOther(now)
	case next.takesRevisions():
		next.Forced = now
	}
	shared := next.IsStandby() && next.Copied && next.Stopped == "" && !next.Recopy
	if shared && b.f.state.Level >= feature.Origins {
		next.Fork = kv.StandbyFork{Common: common, Resumed: b.f.state.Rev}
	}
	next.Phase = kv.StandbyNone
	b.settleActive(&next, true)
	b.enterRole(next)
	return Result{}
}

// noteCopy is called before a standby's copy at the revision rev replaces its data. The source may have lost writes
// without a trace, so that data is kept as after a restore.
func (b *batch) noteCopy(rev kv.Revision) {
	next := *b.f.metadata.role
	if rev == b.f.state.Rev && rev != mvcc.FirstRevision {
		next.Recopied = rev
	}
	next.Copied, next.Blank = true, false
	b.setRole(next)
	if b.f.state.Level >= feature.KeptCopies {
		b.keepReplaced(rev)
	} else {
		b.setReplaced(nil)
	}
	b.setReplayed(b.f.state.Clock)
}
