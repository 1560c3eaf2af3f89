package replica

import (
	"slices"
	"time"

	"github.com/settkv/sett/internal/clock"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

// skew converts expiry times. The state machine has them in cluster time, and a Session's caller as times of day. It is
// 0, and costs nothing, unless the wall clocks were once wrong.
type skew time.Duration

func (r *Replica) skew() skew { return skew(r.fsm.Corrections().Skew()) }

// show converts a cluster time to a time of day.
func (d skew) show(t *time.Time) { *t = clock.Shift(*t, time.Duration(d)) }

// store converts a time of day to a cluster time.
func (d skew) store(t *time.Time) { (-d).show(t) }

func (d skew) showResult(res *kv.TxnResult) {
	if d == 0 {
		return
	}
	for it := range res.Items {
		d.show(&it.ExpiresAt)
	}
}

// showEvents replaces each event by a converted copy, because watchers share events.
func (d skew) showEvents(events []*kv.Event) {
	if d == 0 {
		return
	}
	for i, e := range events {
		shown := &kv.Event{Type: e.Type, Revision: e.Revision, Item: e.Item, Attribution: e.Attribution}
		d.show(&shown.Item.ExpiresAt)
		if e.Previous != nil {
			shown.Previous = new(*e.Previous)
			d.show(&shown.Previous.ExpiresAt)
		}
		if !e.Item.ExpiresAt.IsZero() || e.Previous != nil && !e.Previous.ExpiresAt.IsZero() {
			events[i] = shown
		}
	}
}

// storedTxn returns a converted copy of t.
func (d skew) storedTxn(t kv.Txn) kv.Txn {
	if d != 0 {
		t.Then, t.Else = d.storedOps(t.Then), d.storedOps(t.Else)
	}
	return t
}

func (d skew) storedOps(ops []kv.Op) []kv.Op {
	ops = slices.Clone(ops)
	for i := range ops {
		d.store(&ops[i].ExpiresAt)
		if nested := ops[i].Txn; nested != nil {
			ops[i].Txn = new(d.storedTxn(*nested))
		}
	}
	return ops
}

func (d skew) shownScanner(s request.Scanner) request.Scanner {
	if d == 0 {
		return s
	}
	return skewedScanner{s, d}
}

type skewedScanner struct {
	request.Scanner
	skew skew
}

func (s skewedScanner) Next() bool {
	ok := s.Scanner.Next()
	if ok {
		s.skew.show(&s.Entry().Item.ExpiresAt)
	}
	return ok
}

func (d skew) shownBackup(b kv.Backup) kv.Backup { return clock.ShiftExpiry(b, time.Duration(d)) }

// storedBackup returns b with its expiry times in cluster time.
func (r *Replica) storedBackup(b kv.Backup) kv.Backup { return &incomingBackup{Backup: b, r: r} }

type incomingBackup struct {
	kv.Backup
	r *Replica
	// skew is that of the file with header.
	header kv.BackupHeader
	skew   skew
}

func (b *incomingBackup) Entry() *kv.BackupEntry {
	e := b.Backup.Entry()
	if e.Item.ExpiresAt.IsZero() {
		return e
	}
	if h := b.Header(); h != b.header {
		b.header, b.skew = h, b.r.skewOf(h)
	}
	e = new(*e)
	b.skew.store(&e.Item.ExpiresAt)
	return e
}

// skewOf returns the skew of a backup's expiry times. This cluster's own backup has the skew of its time, so its keys
// get their expiry back even if the clocks were corrected since.
func (r *Replica) skewOf(h kv.BackupHeader) skew {
	now, ok := r.fsm.ClusterTime()
	if !ok || h.ClusterID != r.ClusterID() {
		return r.skew()
	}
	return skew(r.fsm.Corrections().SkewAt(h.CreatedAt, now))
}

// tokenTime returns the present for the comparison with the expiry of a token, which is stored as a time of day.
func (r *Replica) tokenTime() time.Time { return clock.Shift(r.clock(), time.Duration(r.skew())) }
