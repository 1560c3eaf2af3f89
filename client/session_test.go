package client_test

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// byHandler is a transport that calls a handler, for tests with a fake clock.
type byHandler http.HandlerFunc

func (h byHandler) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	h(w, r)
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return w.Result(), nil
}

var granted = respondWith(200, `{"id":"7","ttl":"30s"}`)

// fakeSession returns a session of 30 s on two endpoints. rest gets the requests other than the grant and probes.
func fakeSession(t *testing.T, margin time.Duration, rest http.HandlerFunc) *client.Session {
	t.Helper()
	var closing atomic.Bool
	c, err := client.New(client.Config{Endpoints: []string{"a.test", "b.test"}, HTTPClient: &http.Client{Transport: byHandler(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/leases" || closing.Load() {
			granted(w, r)
		} else {
			rest(w, r)
		}
	})}})
	if err != nil {
		t.Fatal(err)
	}
	s, err := c.NewSession(t.Context(), client.SessionOptions{TTL: 30 * time.Second, Margin: margin})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		closing.Store(true)
		if err := s.Close(context.Background()); err != nil {
			t.Error(err)
		}
		wait.For(context.Background(), time.Minute) // the background calls end
	})
	return s
}

func TestSessionEndsBeforeItsLeaseCan(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const margin = 3 * time.Second
		var renewed atomic.Pointer[time.Time]
		s := fakeSession(t, margin, func(w http.ResponseWriter, r *http.Request) {
			if !renewed.CompareAndSwap(nil, new(time.Now())) {
				hang(w, r)
				return
			}
			wait.For(r.Context(), 2*time.Second) // the lease's time runs while the response travels
			granted(w, r)
		})
		<-s.Done()
		if lasted := time.Since(*renewed.Load()); lasted >= 30*time.Second-margin || lasted < 29*time.Second-margin {
			t.Errorf("the session ended %s after its last renewal", lasted)
		}
		if !errors.Is(s.Err(), client.ErrSessionEnded) {
			t.Error(s.Err())
		}
	})
}

func TestSessionAndWaiterOutliveAFrozenNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var asked atomic.Int64
		s := fakeSession(t, 0, func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.URL.Hostname() == "a.test":
				hang(w, r)
			case r.URL.Path != "/v1/locks/l":
				granted(w, r)
			case r.Method == http.MethodGet:
				respondWith(200, `{"waiters":[{"key":"l/7","fence":5,"lease":"7"}]}`)(w, r)
			default:
				asked.Add(1)
				wait.For(r.Context(), time.Hour)
				respondWith(200, `{"key":"l/7","fence":5}`)(w, r)
			}
		})
		m := s.Mutex("l")
		if err := m.Lock(t.Context()); err != nil || m.Claim().Fence != 5 || asked.Load() != 1 {
			t.Errorf("%v, %+v after %d requests to the healthy node", err, m.Claim(), asked.Load())
		}
	})
}

// Behind a load balancer, probes and renewals reach other nodes than the one that hangs with the request.
func TestWaiterAsksAgainIfItIsNoLongerInTheQueue(t *testing.T) {
	t.Parallel()
	for queue, lock := range map[string]func(*client.Mutex, context.Context) error{
		`{"holders":[{"key":"l/7","fence":5,"lease":"7"}]}`: (*client.Mutex).Lock,
		`{"holders":[]}`: (*client.Mutex).Lock,
		`{}`:             (*client.Mutex).TryLock,
	} {
		synctest.Test(t, func(t *testing.T) {
			var asked atomic.Int64
			s := fakeSession(t, 0, func(w http.ResponseWriter, r *http.Request) {
				switch {
				case r.URL.Path != "/v1/locks/l":
					granted(w, r)
				case r.Method == http.MethodGet:
					respondWith(200, queue)(w, r)
				case asked.Add(1) == 1:
					wait.For(r.Context(), time.Hour)
				default:
					respondWith(200, `{"key":"l/7","fence":5}`)(w, r)
				}
			})
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if err := lock(s.Mutex("l"), ctx); err != nil {
				t.Errorf("with the queue %s: %v", queue, err)
			}
		})
	}
}

func TestSessionEndsAtTheFirstRenewalOfARevokedLease(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := fakeSession(t, 0, refusal(kv.CodeNotFound, 404))
		<-s.Done()
		if !errors.Is(s.Err(), kv.ErrNotFound) {
			t.Error(s.Err())
		}
	})
}

// The request of a canceled Lock reaches the node after the first removal, and is granted.
func TestCanceledLockLeavesNoClaim(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var claimed atomic.Bool
		s := fakeSession(t, 0, func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.URL.Path != "/v1/locks/l":
				granted(w, r)
			case r.Method == http.MethodDelete:
				claimed.Store(false)
				respondWith(204, "")(w, r)
			default:
				wait.For(context.Background(), 5*time.Second+time.Millisecond)
				claimed.Store(true)
				respondWith(200, `{"key":"l/7","fence":5}`)(w, r)
			}
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := s.Mutex("l").Lock(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatal(err)
		}
		if wait.For(t.Context(), time.Minute); claimed.Load() {
			t.Error("the session holds a lock that nobody uses")
		}
	})
}

func TestObserverReportsThatItCannotResume(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var asked atomic.Int64
		c := inMemory(t, time.Second, func(w http.ResponseWriter, r *http.Request) {
			if asked.Add(1) == 1 {
				respondWith(200, `{"type":"vacant","revision":5}`+"\n")(w, r)
			} else {
				refusal(kv.CodeNoLeader, 503)(w, r)
			}
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		gaveUp := errors.New("gave up")
		var got []error
		for _, err := range c.ObserveWith(ctx, "e", func(error) error { return gaveUp }) {
			got = append(got, err)
		}
		if len(got) != 2 || got[0] != nil || !errors.Is(got[1], gaveUp) {
			t.Error(got)
		}
	})
}

func TestUnlockGoesOnWhileTheDiskIsFull(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var removals atomic.Int64
		s := fakeSession(t, 0, func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.URL.Path != "/v1/locks/l":
				granted(w, r)
			case r.Method != http.MethodDelete:
				respondWith(200, `{"key":"l/7","fence":5}`)(w, r)
			case removals.Add(1) < 5:
				refusal(kv.CodeDiskFull, 507)(w, r)
			default:
				respondWith(204, "")(w, r)
			}
		})
		m := s.Mutex("l")
		if err := cmp.Or(m.Lock(t.Context()), m.Unlock(t.Context())); !errors.Is(err, kv.ErrDiskFull) {
			t.Error(err)
		}
		wait.For(t.Context(), time.Minute)
		if removals.Load() != 5 {
			t.Errorf("%d of 5 removals", removals.Load())
		}
	})
}
