package fsm

import (
	"cmp"
	"fmt"
	"time"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

// metaReplayed names the metadata with the time of a standby's newest revision. It needs the fourth feature level.
const metaReplayed = "replayed"

func (b *batch) setReplayed(ms uint64) {
	b.f.metadata.replayed = ms
	b.set(metaReplayed, codec.EncodeJSON(ms))
}

// errGap rejects a revision that does not continue the data. Its code tells the proposer to copy again.
func errGap(rev kv.Revision, format string, args ...any) error {
	return kv.NotApplied(kv.CodeCompacted, "revision %d of the source does not continue the standby's data: %s",
		rev, fmt.Sprintf(format, args...))
}

// replay applies command.StandbyReplay. Each revision is atomic. Those before a rejected one stay applied.
//
// Invariant (no skipped revision): a standby's revision rises by one at a time, so it is its position in the source.
func (b *batch) replay(revisions []role.Revision) (res kv.TxnResult, err error) {
	s, m := &b.f.state, b.f.metadata
	for i := 0; i < len(revisions) && err == nil; i++ {
		switch r := &revisions[i]; {
		case !m.role.Copied:
			err = errGap(r.Number, "there is no whole copy")
		case r.Number <= s.Rev: // retried
		case r.Number != s.Rev+1:
			err = errGap(r.Number, "that is at revision %d", s.Rev)
		case len(r.Changes) == 0:
			s.Rev, m.replayed = s.Rev+1, s.Clock
			b.blocks.Skip(b.w, s.Rev, s)
		default:
			err = b.replayRevision(r)
		}
	}
	b.setReplayed(m.replayed)
	return res, err
}

func (b *batch) replayRevision(r *role.Revision) (err error) {
	s, m := &b.f.state, b.f.metadata
	t := beginTxn(s, b.view, &kv.Txn{}, &m.settings)
	t.limits.Value = kv.MaxValueBytesBound // the source may have lowered its limit since
	for i := 0; i < len(r.Changes) && err == nil; i++ {
		err = b.replayChange(t, &r.Changes[i], r.Expired)
	}
	if err == nil {
		err = t.checkLeases()
	}
	if err != nil {
		t.undo()
		return err
	}
	// The times of the history never fall, and none is in the future.
	m.replayed = min(max(cmp.Or(codec.Millis(r.By.Time), s.Clock), m.replayed), s.Clock)
	b.author, b.blocks.Delay = request.Author{Name: r.By.Author, Cause: r.By.Cause}, s.Clock-m.replayed
	_, err = b.settle(t)
	b.blocks.Delay = 0
	return err
}

func (b *batch) replayChange(t *txn, c *kv.BackupEntry, expired bool) error {
	it := &c.Item
	o, err := t.at(it.Key)
	switch {
	case err != nil:
		return err
	case o.touched:
		return errGap(t.rev, "it changes the key %+.200q twice", it.Key)
	case c.Deleted && o.cur == nil:
		return errGap(t.rev, "it deletes the key %+.200q, which is missing", it.Key)
	case c.Deleted:
		o.expired = expired
		return t.remove(o)
	}
	if err := t.set(o, *mvcc.RecordOf(it), nil); err != nil {
		return err
	}
	o.next.PutVersion = it.PutVersion // only the source knows whether the change was a take
	if it.CreateRevision == t.rev && b.f.metadata.role.Source.Kind == kv.SourceEtcd {
		o.next.Create, o.next.Version = t.rev, 1 // one transaction of etcd can delete a key and create it again
	}
	if got := o.next; got.Version != it.Version || got.Create != it.CreateRevision {
		return errGap(t.rev, "the key %+.200q has version %d since revision %d there, and would have %d since %d here",
			it.Key, it.Version, it.CreateRevision, got.Version, got.Create)
	}
	if it.Lease == 0 {
		return nil
	}
	l, err := b.view.leases.Slot(it.Lease)
	if err != nil || l.Cur != nil && !b.f.metadata.role.Resumed.Voids(l.Cur) { // a change may not know the true TTL
		return err
	}
	return b.mirrorLease(command.Grant{ID: it.Lease, TTL: uint64(c.LeaseTTL.Milliseconds()), Owner: c.LeaseOwner})
}

// mirrorLeases applies command.StandbyLeases.
func (b *batch) mirrorLeases(leases []command.Grant) (res kv.TxnResult, err error) {
	for i := 0; i < len(leases) && err == nil; i++ {
		err = b.mirrorLease(leases[i])
	}
	return res, err
}

func (b *batch) mirrorLease(g command.Grant) error {
	s, err := b.view.leases.Slot(g.ID)
	switch {
	case err != nil:
	case s.Cur == nil && g.TTL != 0:
		_, err = b.grant(g)
	case g.TTL != 0:
		b.startLease(s, &mvcc.Lease{TTL: g.TTL, Owner: g.Owner, Keys: s.Cur.Keys, KeyBytes: s.Cur.KeyBytes})
	case s.Cur != nil && s.Cur.Keys == 0:
		err = b.endLease(g.ID, s, true)
	}
	return err
}

// EachLease calls visit with the ID, TTL, Owner and KeyCount of all leases, in the unsigned order of their ids. void is
// set for one from before a forced promotion, which has yet to run out. It ends if visit says so.
func (rd *Reader) EachLease(visit func(l kv.Lease, void bool) bool) error {
	resumed := &rd.pub.Load().role.Resumed
	return rd.reading(func(im *mvcc.Image) error {
		return im.EachLease(0, func(id kv.LeaseID, l *mvcc.Lease) bool {
			ttl := time.Duration(l.TTL) * time.Millisecond
			return visit(kv.Lease{ID: id, TTL: ttl, Owner: l.Owner, KeyCount: l.Keys}, resumed.Voids(l))
		})
	})
}

// RestoredLeases returns the number of leases that can't be renewed, and the id of one. It is for this module.
func (rd *Reader) RestoredLeases() (n int, one kv.LeaseID, err error) {
	err = rd.reading(func(im *mvcc.Image) error {
		return im.EachLease(0, func(id kv.LeaseID, l *mvcc.Lease) bool {
			if l.Final {
				n, one = n+1, id
			}
			return true
		})
	})
	return n, one, err
}

// EndsReplay reports whether a command of a standby should end with the revision rev, so that its nodes can compare
// their digests there.
func EndsReplay(rev kv.Revision) bool { return rev%milestoneEvery == 0 }
