package client_test

import (
	"errors"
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
