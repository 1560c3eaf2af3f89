package client_test

import (
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

func standbyIn(phase kv.StandbyPhase) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Sett-Standby", string(phase))
		refusal(kv.CodeStandby, 409)(w, r)
	}
}

func TestCallWaitsForASwitchButNotForAStandby(t *testing.T) {
	for _, tt := range []struct {
		phase kv.StandbyPhase
		lasts time.Duration
		want  error
	}{
		{kv.StandbyFenced, 30 * time.Second, nil}, {kv.StandbyDrained, 30 * time.Second, nil},
		{kv.StandbyFollowing, time.Second, nil}, // a proxy has yet to notice the switch
		{kv.StandbyFollowing, 30 * time.Second, kv.ErrStandby},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			c := inMemory(t, time.Minute, drained(func(w http.ResponseWriter, r *http.Request) {
				if time.Since(began) < tt.lasts {
					standbyIn(tt.phase)(w, r)
				} else {
					respondWith(204, "")(w, r)
				}
			}))
			_, err := c.Put(t.Context(), "k", nil, client.WriteOptions{})
			if !errors.Is(err, tt.want) || (c.StandbyPhase() == tt.phase) != (tt.want != nil) {
				t.Errorf("%+v: %v, and then the phase %q", tt, err, c.StandbyPhase())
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
		wait.For(t.Context(), 20*time.Second)
		writable.Store(true)
		wait.For(t.Context(), time.Minute)
		if err := s.Err(); err != nil {
			t.Fatal(err)
		}
		writable.Store(false)
		wait.For(t.Context(), 30*time.Second)
		if s.Err() == nil {
			t.Error("the session lasts although no renewal has succeeded for its time to live")
		}
	})
}

// A standby may lack a new token, and a fenced source distrusts the old ones.
func TestCallsLeaveAStandby(t *testing.T) {
	for code, status := range map[kv.Code]int{kv.CodeStandby: 409, kv.CodeUnauthenticated: 401, kv.CodeForbidden: 403} {
		synctest.Test(t, func(t *testing.T) {
			standby := func(w http.ResponseWriter, r *http.Request) {
				w.Header().Set("Sett-Standby", string(kv.StandbyFollowing))
				refusal(code, status)(w, r)
			}
			c := inMemory(t, time.Minute, drained(standby), drained(refusal(kv.CodeConflict, 409)))
			for range 3 {
				_, _, read := c.Get(t.Context(), "k", kv.ReadOptions{})
				_, write := c.Put(t.Context(), "k", nil, client.WriteOptions{})
				if !errors.Is(read, kv.ErrConflict) || !errors.Is(write, kv.ErrConflict) {
					t.Fatalf("after %s, the read gives %v, and the write %v", code, read, write)
				}
				wait.For(t.Context(), time.Minute)
			}
		})
	}
}

func TestWriteOutlastsAnOutageBesideAStandby(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		source := func(w http.ResponseWriter, r *http.Request) {
			if time.Since(began) < 30*time.Second {
				refusal(kv.CodeNoLeader, 503)(w, r)
			} else {
				respondWith(204, "")(w, r)
			}
		}
		c := inMemory(t, time.Minute, drained(source), drained(standbyIn(kv.StandbyFollowing)))
		if _, err := c.Put(t.Context(), "k", nil, client.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
	})
}

func TestLoadPassesAStandby(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		standby := func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodGet {
				respondWith(200, "ok", "Sett-Standby", string(kv.StandbyFollowing))(w, r)
			} else {
				standbyIn(kv.StandbyFollowing)(w, r)
			}
		}
		c := inMemory(t, time.Minute, drained(standby), drained(respondWith(200, `{"applied":1}`)))
		res, err := c.Load(t.Context(), strings.NewReader(`{"key":"k","value":"v"}`))
		if err != nil || res.Applied != 1 {
			t.Errorf("%+v: %v", res, err)
		}
	})
}
