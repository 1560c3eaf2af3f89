package budget

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/kv"
)

// Requests that arrive in pieces all finish, although each holds a part when the account is full.
func TestGrowingRequestsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const pieces = 30
		a := New(64 * mib).Requests
		var all sync.WaitGroup
		for range 20 {
			all.Go(func() {
				g := Grant{Account: a}
				defer g.Release()
				for range pieces {
					if err := g.Await(t.Context(), mib); err != nil || a.Used() > a.capacity+pieces*mib {
						t.Errorf("%d bytes are held: %v", a.Used(), err)
						return
					}
					<-time.After(time.Millisecond)
				}
			})
		}
		all.Wait()
		if a.Used() != 0 || a.parked != 0 || a.lead != nil {
			t.Errorf("%d bytes are left, %d of them of waiters; the lead is %v", a.Used(), a.parked, a.lead)
		}
	})
}

func TestRequestIsRejectedAfterItHasWaited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, began := New(64*mib).Requests, time.Now()
		stalled, g := Grant{Account: a}, Grant{Account: a}
		stalled.Add(50 * mib)
		g.Add(mib)
		if err := g.Await(t.Context(), 20*mib); !errors.Is(err, kv.ErrOverloaded) || time.Since(began) != patience || a.parked != 0 {
			t.Errorf("after %v: %v; waiters hold %d bytes", time.Since(began), err, a.parked)
		}
	})
}

func TestBigRequestAndSmallOnesCoexist(t *testing.T) {
	for _, size := range []int64{60 * mib, 64 * mib, 110 * mib} {
		a := New(64 * mib).Requests
		big, early, late := Grant{Account: a}, Grant{Account: a}, Grant{Account: a}
		if err := early.Grow(mib); err != nil {
			t.Fatal(err)
		}
		for big.held < size {
			if err := big.Grow(mib); err != nil {
				t.Fatalf("a request of %d bytes was rejected at %d beside a small one", size, big.held)
			}
		}
		if err := late.Grow(7 * mib); err != nil {
			t.Errorf("a small request was rejected beside one of %d bytes", size)
		}
		if late.Fits(1) || early.Fits(2*size) {
			t.Errorf("the others may exceed their allowance beside a request of %d bytes", size)
		}
		if !big.Fits(mib) {
			t.Errorf("requests within their allowance stop one of %d bytes", size)
		}
		big.Release()
		if err := late.Grow(mib); err != nil || big.Fits(64*mib) {
			t.Errorf("an oversized request fits beside %d bytes: %v", a.Used(), err)
		}
		early.Release()
		late.Release()
		if a.Used() != 0 || a.major != 0 {
			t.Errorf("%d bytes are left, %d of them of a big request", a.Used(), a.major)
		}
	}
}
