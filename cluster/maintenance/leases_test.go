package maintenance

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/kv"
)

// oneLease is a leader with one lease, which has a key.
type oneLease struct {
	Store
	due       time.Time
	postponed time.Duration
	// confirm is how long a confirmation takes, and space when the disks get space for the delete.
	confirm time.Duration
	space   time.Time
	ended   context.CancelFunc
}

func (l *oneLease) LeasesDue(context.Context) (bool, error) { return time.Now().After(l.due), nil }

func (l *oneLease) PostponeLeases(stall time.Duration) { l.postponed += stall }

func (*oneLease) ExpireLeases() (fsm.DueLeases, error) {
	return fsm.DueLeases{Command: []byte("expire"), Deletes: kv.Txn{Then: []kv.Op{{Kind: kv.OpDelete, Key: "a"}}}}, nil
}

func (l *oneLease) Confirm(context.Context) error {
	<-time.After(l.confirm)
	return nil
}

func (l *oneLease) Reserve(kv.Txn) (func(error), bool, error) {
	return func(error) {}, !time.Now().Before(l.space), nil
}

func (l *oneLease) Propose(context.Context, []byte) (fsm.Result, error) {
	l.ended()
	return fsm.Result{}, nil
}

func TestDelayOfLeaseExpiry(t *testing.T) {
	for name, c := range map[string]struct{ confirm, full, late, postponed time.Duration }{
		"healthy leader": {late: leasePeriod},
		"stalled leader": {confirm: time.Second, late: leasePeriod + time.Second, postponed: leasePeriod + time.Second - leaseStall},
		"no disk space":  {full: time.Second, late: time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			due := time.Now().Add(time.Minute)
			l := &oneLease{due: due, confirm: c.confirm, space: due.Add(c.full), ended: cancel}
			j := &Jobs{store: l, life: ctx, cfg: Config{Logger: slog.New(slog.DiscardHandler)}}
			if j.expireLeases(ctx, l); time.Since(due) != c.late || l.postponed != c.postponed {
				t.Errorf("%s: the lease ended %v late, and was postponed by %v; want %v and %v", name, time.Since(due), l.postponed, c.late, c.postponed)
			}
		})
	}
}
