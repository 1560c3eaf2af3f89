package expiry_test

import (
	"bytes"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/fsm/expiry"
	"github.com/settkv/sett/kv"
)

func TestRenewalExtendsLeaseWithoutCommit(t *testing.T) {
	t.Parallel()
	lead(t, func(t *testing.T, l *leader) {
		l.must(grantOf(7, 10*time.Second), l.Command(attach("a", 7)))
		l.pass(9 * time.Second)
		if a := l.ask(fsm.LeaseQuestion{ID: 7}); a.Err != nil || a.Lease.Remaining != time.Second || a.Lease.KeyCount != 1 {
			t.Fatalf("%+v", a)
		}
		if a := l.renew(7); a.Err != nil || a.Logged || a.Lease.Remaining != 10*time.Second || a.Revision != 2 {
			t.Fatalf("%+v", a)
		}
		l.endsAfter(7, 10*time.Second)
		if a := l.renew(7); kv.AsError(a.Err).Reason != kv.ReasonNoLease || a.Revision != 3 || l.Info().Keys != 0 {
			t.Fatalf("%+v, %d keys", a, l.Info().Keys)
		}
		if s := l.LeaseStats(); s != (fsm.LeaseStats{Renewals: 1, Expiries: 1}) {
			t.Errorf("%+v", s)
		}
	})
}

func TestNewLeaderGivesLeasesTheirFullTime(t *testing.T) {
	t.Parallel()
	lead(t, func(t *testing.T, l *leader) {
		l.must(grantOf(7, time.Minute))
		l.pass(59 * time.Second)
		l.renew(7)
		l.pass(time.Hour) // an outage
		l.Restart()
		l.elect()
		l.endsAfter(7, time.Minute)
	})
}

func TestLongLeaseEndsAtItsStoredTime(t *testing.T) {
	t.Parallel()
	lead(t, func(t *testing.T, l *leader) {
		l.must(grantOf(7, time.Hour))
		l.pass(time.Minute)
		if a := l.renew(7); !a.Logged || a.Lease.Remaining != 59*time.Minute {
			t.Fatalf("%+v", a)
		}
		l.must(fsm.EncodeRenew(7))
		l.pass(30 * time.Minute)
		l.elect()
		l.endsAfter(7, 30*time.Minute)

		l.must(grantOf(8, time.Hour))
		l.pass(2 * time.Hour)
		l.elect()
		l.endsAfter(8, 10*time.Second)
	})
}

func TestRenewalWaitsForPendingExpiry(t *testing.T) {
	t.Parallel()
	lead(t, func(t *testing.T, l *leader) {
		l.must(grantOf(7, time.Second))
		l.pass(2 * time.Second)
		cmd := l.decide()
		l.must(l.Command(attach("a", 7))) // changes the lease's row
		if a := l.renew(7); !errors.Is(a.Err, kv.ErrNotReady) {
			t.Fatalf("a lease was renewed while its expiry was on its way: %+v", a)
		}
		if again := l.decide(); !bytes.Equal(again, cmd) {
			t.Errorf("the expiry is retried as %x, not %x", again, cmd)
		}
		l.live()
	})
}

// With slow commits, each command finds a lease that has become due since the previous one.
func TestBigLeaseEndsAmongSmallOnes(t *testing.T) {
	t.Parallel()
	lead(t, func(t *testing.T, l *leader) {
		const big, small, commit = 99, 3, expiry.SweepPeriod * time.Millisecond
		cmds := [][]byte{grantOf(big, time.Second)}
		for i := range expiry.MaxDueKeys {
			cmds = append(cmds, l.Command(attach(fmt.Sprint("big/", i), big)))
		}
		for id := kv.LeaseID(1); id <= small; id++ {
			cmds = append(cmds, grantOf(id, time.Second+time.Duration(id-1)*commit), l.Command(attach(id.String(), id)))
		}
		l.must(cmds...)
		l.pass(time.Second + time.Millisecond)
		for range small {
			l.must(l.decide())
			l.pass(commit)
		}
		if keys := l.Info().Keys; keys != 0 {
			t.Errorf("%d keys are left", keys)
		}
	})
}

func TestManyLeasesEndInFewCommands(t *testing.T) {
	t.Parallel()
	lead(t, func(t *testing.T, l *leader) {
		const n = 2*expiry.PageLeases + 1
		var cmds [][]byte
		for id := kv.LeaseID(1); id <= n; id++ {
			cmds = append(cmds, grantOf(id, time.Second), l.Command(attach(id.String(), id)))
		}
		l.must(cmds...)
		l.elect()
		l.pass(2 * time.Second)
		before := l.Index
		l.live()
		info := l.Info()
		if l.Index-before != n/expiry.MaxDue+1 || info.Revision != 1+2*n || info.Keys != 0 || info.LiveBytes != 0 {
			t.Errorf("%d commands, %+v", l.Index-before, info)
		}
	})
}

func TestShortLeaseEndsAheadOfMass(t *testing.T) {
	t.Parallel()
	lead(t, func(t *testing.T, l *leader) {
		const mass, together, later = 4 * expiry.MaxDue, 10_000, 10_001
		var cmds [][]byte
		for id := kv.LeaseID(1); id <= mass; id++ {
			cmds = append(cmds, grantOf(id, time.Minute))
		}
		l.must(cmds...)
		l.pass(59 * time.Second)
		l.must(grantOf(together, time.Second), grantOf(later, 2*time.Second))
		l.pass(time.Millisecond)
		for _, id := range []kv.LeaseID{together, later} {
			l.pass(time.Second)
			l.must(l.decide())
			if l.ask(fsm.LeaseQuestion{ID: id}).Err == nil {
				t.Errorf("the lease %d waits behind the others", id)
			}
		}
		l.decide() // a command that fails
		l.live()
	})
}

func TestStallOfLeaderEndsNoLease(t *testing.T) {
	t.Parallel()
	lead(t, func(t *testing.T, l *leader) {
		l.must(grantOf(7, 10*time.Second), grantOf(8, time.Second), grantOf(9, time.Hour))
		l.pass(3*time.Second + time.Minute)
		l.PostponeLeases(time.Minute)
		l.live(7, 9)
		if a := l.ask(fsm.LeaseQuestion{ID: 9}); a.Lease.Remaining != 58*time.Minute+57*time.Second {
			t.Errorf("a lease that is far from its end was postponed: %+v", a)
		}
		l.must(fsm.EncodeRevoke(9))
		l.endsAfter(7, 7*time.Second)
	})
}
