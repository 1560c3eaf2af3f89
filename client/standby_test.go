package client_test

import (
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/kv"
)

func standbyIn(phase kv.StandbyPhase) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Sett-Standby", string(phase))
		refusal(kv.CodeStandby, 409)(w, r)
	}
}

func TestWriteIsRetriedOnlyDuringASwitch(t *testing.T) {
	for phase, want := range map[kv.StandbyPhase]error{
		kv.StandbyFollowing: kv.ErrStandby, kv.StandbyFenced: nil, kv.StandbyDrained: nil,
	} {
		synctest.Test(t, func(t *testing.T) {
			c := inMemory(t, time.Minute, drained(inTurn(standbyIn(phase), respondWith(204, ""))))
			_, err := c.Put(t.Context(), "k", nil, client.WriteOptions{})
			if !errors.Is(err, want) || (c.StandbyPhase() == phase) != (want != nil) {
				t.Errorf("%s: %v, and then the phase %q", phase, err, c.StandbyPhase())
			}
		})
	}
}

func TestSessionOutlastsASwitchButNotItsLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var writable atomic.Bool
		s := fakeSession(t, 0, func(w http.ResponseWriter, r *http.Request) {
			if writable.Load() {
				granted(w, r)
			} else {
				standbyIn(kv.StandbyFollowing)(w, r)
			}
		})
		sleep.For(t.Context(), 20*time.Second)
		writable.Store(true)
		sleep.For(t.Context(), time.Minute)
		if err := s.Err(); err != nil {
			t.Fatal(err)
		}
		writable.Store(false)
		sleep.For(t.Context(), 30*time.Second)
		if s.Err() == nil {
			t.Error("the session lasts although no renewal has succeeded for its time to live")
		}
	})
}

func TestWriteLeavesAStandby(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := inMemory(t, time.Minute, drained(standbyIn(kv.StandbyFollowing)), drained(respondWith(204, "")))
		for range 3 {
			if _, err := c.Put(t.Context(), "k", nil, client.WriteOptions{}); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// site serves reads of a missing key as a node of the given cluster.
func site(cluster string, phase kv.StandbyPhase, revision *atomic.Int32) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if revision.Load() == 0 {
			panic(http.ErrAbortHandler)
		}
		w.Header().Set("Sett-Cluster", cluster)
		w.Header().Set("Sett-Standby", string(phase))
		w.Header().Set("Sett-Revision", fmt.Sprint(revision.Load()))
		refusal(kv.CodeNotFound, 404)(w, r)
	}
}

func TestReadsOfTwoSitesDoNotGoBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var east, west atomic.Int32
		east.Store(9)
		west.Store(8)
		c := inMemory(t, time.Minute, site("west", kv.StandbyFollowing, &west), site("east", kv.StandbyNone, &east))
		expect := func(when string, level kv.Consistency, want error, phase kv.StandbyPhase) {
			t.Helper()
			for range 3 {
				_, _, err := c.Get(t.Context(), "k", kv.ReadOptions{Consistency: level})
				if !errors.Is(err, want) || c.StandbyPhase() != phase && errors.Is(want, kv.ErrNotFound) {
					t.Fatalf("%s: %v in the phase %q", when, err, c.StandbyPhase())
				}
			}
		}
		expect("the first reads", kv.Linearizable, kv.ErrNotFound, kv.StandbyNone)
		expect("both respond", kv.Stale, kv.ErrNotFound, kv.StandbyNone)
		east.Store(0)
		expect("the standby is behind", kv.Linearizable, kv.ErrNotReady, kv.StandbyFollowing)
		expect("a stale read", kv.Stale, kv.ErrNotFound, kv.StandbyFollowing)
		west.Store(9)
		expect("the standby has all", kv.Linearizable, kv.ErrNotFound, kv.StandbyFollowing)
	})
}

func TestReadsLeaveAnOldSiteThatReturnsUnfenced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var east, west atomic.Int32
		east.Store(9)
		west.Store(1_000_000_009)
		c := inMemory(t, time.Minute, site("west", kv.StandbyNone, &west), site("east", kv.StandbyNone, &east))
		expect := func(want int32) {
			t.Helper()
			for range 3 {
				_, got, err := c.Get(t.Context(), "k", kv.ReadOptions{})
				if !errors.Is(err, kv.ErrNotFound) || got != kv.Revision(want) {
					t.Fatalf("a read at revision %d, want %d: %v", got, want, err)
				}
			}
		}
		expect(west.Load())
		west.Store(0) // the other cluster may be its replacement
		expect(east.Load())
	})
}

func TestClientOfAStandbyReadsBesideASilentNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var up atomic.Int32
		up.Store(8)
		node := site("west", kv.StandbyFollowing, &up)
		silent := func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }
		c := inMemory(t, time.Second, node, node, silent)
		for range 4 {
			_, _, err := c.Get(t.Context(), "k", kv.ReadOptions{})
			if !errors.Is(err, kv.ErrNotFound) {
				t.Fatal(err)
			}
		}
	})
}
