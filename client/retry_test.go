package client_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
)

var created = respondWith(http.StatusCreated, "", "Sett-Revision", "7", "Sett-Node", "n1", "Sett-Leader", "n1")

func found(value string) http.HandlerFunc {
	return respondWith(http.StatusOK, value, "Sett-Revision", "9", "ETag", `"7"`, "Sett-Create-Revision", "5", "Sett-Version", "2", "Content-Type", "text/plain")
}

// Invariant (no blind repetition): a write without an idempotency key is retried only if it was
// certainly not applied.
func TestWritesWithoutAKeyAreRetriedOnlyWhenSafe(t *testing.T) {
	tests := []struct {
		name  string
		first http.HandlerFunc
		again bool
		code  kv.Code
		out   kv.Outcome
	}{
		{"no leader", refusal(kv.CodeNoLeader, 503), true, "", ""},
		{"not ready", refusal(kv.CodeNotReady, 503), true, "", ""},
		{"overloaded", refusal(kv.CodeOverloaded, 429), true, "", ""},
		{"unknown", problem(504, map[string]any{"code": "outcome-unknown", "outcome": "unknown"}), false, kv.CodeOutcomeUnknown, kv.OutcomeUnknown},
		{"no leader, outcome not told", problem(503, map[string]any{"code": "no-leader"}), false, kv.CodeNoLeader, ""},
		{"no leader, outcome unknown", problem(503, map[string]any{"code": "no-leader", "outcome": "unknown"}), false, kv.CodeNoLeader, kv.OutcomeUnknown},
		{"connection broken", breakOff, false, kv.CodeOutcomeUnknown, kv.OutcomeUnknown},
		{"a proxy's 502", respondWith(502, "bad gateway"), false, kv.CodeOutcomeUnknown, kv.OutcomeUnknown},
		{"a proxy's 503", respondWith(503, "no backend"), false, kv.CodeOutcomeUnknown, kv.OutcomeUnknown},
		{"precondition", refusal(kv.CodePreconditionFailed, 412), false, kv.CodePreconditionFailed, kv.OutcomeNotApplied},
		{"disk full", refusal(kv.CodeDiskFull, 507), false, kv.CodeDiskFull, kv.OutcomeNotApplied},
		{"another server", respondWith(404, "<html>", "Content-Type", "text/html"), false, kv.CodeInternal, kv.OutcomeNotApplied},
		{"internal", problem(500, map[string]any{"code": "internal", "outcome": "unknown"}), false, kv.CodeInternal, kv.OutcomeUnknown},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			n := newNode(t, tt.first, created)
			_, err := dial(t, patience, n.URL).Transfer(t.Context(), "")
			if tt.again {
				if err != nil || len(n.seen()) != 2 {
					t.Fatalf("%v after %d requests", err, len(n.seen()))
				}
				return
			}
			if key := n.seen()[0].header.Get("Idempotency-Key"); key != "" {
				t.Fatalf("it has the key %q", key)
			}
			if len(n.seen()) != 1 {
				t.Errorf("sent %d times", len(n.seen()))
			}
			var e *kv.Error
			if !errors.As(err, &e) || e.Code != tt.code || e.Outcome != tt.out {
				t.Errorf("got %#v, want code %s, outcome %s", err, tt.code, tt.out)
			}
		})
	}
}

func TestReadsAreRetriedFreely(t *testing.T) {
	for name, first := range map[string]http.HandlerFunc{
		"no leader":         problem(503, map[string]any{"code": "no-leader"}),
		"connection broken": breakOff,
		"a proxy's 502":     respondWith(502, "bad gateway"),
		"cut short": func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", "100")
			_, _ = w.Write([]byte("half"))
			panic(http.ErrAbortHandler)
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t, first, found("v"))
			item, rev, err := dial(t, patience, n.URL).Get(t.Context(), "k", kv.ReadOptions{})
			if err != nil || string(item.Value) != "v" || rev != 9 {
				t.Fatalf("%+v at %d, %v", item, rev, err)
			}
		})
	}
}

func TestNextEndpoint(t *testing.T) {
	good := newNode(t, created)
	c := dial(t, patience, dead(t), good.URL)
	for range 3 {
		if _, err := c.Put(t.Context(), "k", nil, client.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	if len(good.seen()) != 3 {
		t.Errorf("%d requests", len(good.seen()))
	}
	t.Run("one that is not ready", func(t *testing.T) {
		bad := newNode(t, refusal(kv.CodeNotReady, 503))
		c := dial(t, patience, bad.URL, good.URL)
		for range 3 {
			if _, err := c.Put(t.Context(), "k", nil, client.WriteOptions{}); err != nil {
				t.Fatal(err)
			}
		}
		if len(bad.seen()) != 1 {
			t.Errorf("the endpoint that is not ready was asked %d times", len(bad.seen()))
		}
	})
}

func TestLeaderIsAskedFirst(t *testing.T) {
	follower := newNode(t, respondWith(204, "", "Sett-Revision", "1", "Sett-Node", "n1", "Sett-Leader", "n2"))
	leader := newNode(t, respondWith(204, "", "Sett-Revision", "2", "Sett-Node", "n2", "Sett-Leader", "n2"))
	c := dial(t, patience, follower.URL, leader.URL)
	put := func() kv.Revision {
		t.Helper()
		r, err := c.Put(t.Context(), "k", nil, client.WriteOptions{})
		if err != nil {
			t.Fatal(err)
		}
		return r.Revision
	}
	if got := put(); got != 1 {
		t.Fatalf("the first endpoint was not asked first: %d", got)
	}
	// The client learns the endpoint of n2 only from a response of n2.
	follower.mu.Lock()
	follower.script = []http.HandlerFunc{refusal(kv.CodeNotReady, 503), follower.script[0]}
	follower.mu.Unlock()
	if got := put(); got != 2 {
		t.Fatalf("respond of %d", got)
	}
	for range 3 {
		if got := put(); got != 2 {
			t.Errorf("the leader was not asked first: %d", got)
		}
	}
}

func TestCallFailsEarlyIfNobodyListens(t *testing.T) {
	t.Parallel()
	c := dial(t, time.Minute, dead(t), dead(t))
	began := time.Now()
	_, err := c.Put(t.Context(), "k", nil, client.WriteOptions{})
	if !errors.Is(err, kv.ErrNotReady) || kv.AsError(err).Outcome != kv.OutcomeNotApplied {
		t.Errorf("write: %#v", err)
	}
	_, _, err = c.Get(t.Context(), "k", kv.ReadOptions{})
	if !errors.Is(err, kv.ErrNotReady) || kv.AsError(err).Outcome != kv.OutcomeNone {
		t.Errorf("read: %#v", err)
	}
	if took := time.Since(began); took > 30*time.Second {
		t.Errorf("took %s to find out", took)
	}
}

func TestTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &node{script: []http.HandlerFunc{hang}}
		c := inMemory(t, 150*time.Millisecond, n.serve)
		_, err := c.Put(t.Context(), "k", nil, client.WriteOptions{})
		if !errors.Is(err, kv.ErrOutcomeUnknown) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("write: %v", err)
		}
		if _, _, err = c.Get(t.Context(), "k", kv.ReadOptions{}); !errors.Is(err, kv.ErrTimeout) {
			t.Errorf("read: %v", err)
		}
		if calls := n.seen(); len(calls) != 2 {
			t.Errorf("%d requests", len(calls))
		}
	})
	t.Run("while there is no leader", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n := &node{script: []http.HandlerFunc{refusal(kv.CodeNoLeader, 503)}}
			_, err := inMemory(t, 300*time.Millisecond, n.serve).Put(t.Context(), "k", nil, client.WriteOptions{})
			if !errors.Is(err, kv.ErrNoLeader) || kv.AsError(err).Outcome != kv.OutcomeNotApplied {
				t.Errorf("%v", err)
			}
			if len(n.seen()) < 2 {
				t.Error("tried once only")
			}
		})
	})
	t.Run("canceled", func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		n := newNode(t, func(w http.ResponseWriter, r *http.Request) {
			refusal(kv.CodeNoLeader, 503)(w, r)
			cancel()
		})
		if _, err := dial(t, time.Minute, n.URL).Put(ctx, "k", nil, client.WriteOptions{}); err == nil || kv.AsError(err).Outcome == kv.OutcomeNone {
			t.Errorf("%v", err)
		}
	})
}

// leaderless is a cluster without a leader. It waits for one during the timeout of each request, as a
// node does, and its responses take 50 ms to arrive.
type leaderless struct{}

func (leaderless) RoundTrip(r *http.Request) (*http.Response, error) {
	httptrace.ContextClientTrace(r.Context()).GotConn(httptrace.GotConnInfo{})
	timeout, err := time.ParseDuration(r.URL.Query().Get("timeout"))
	if err != nil {
		return nil, err
	}
	select {
	case <-time.After(timeout + 50*time.Millisecond):
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
	w := httptest.NewRecorder()
	refusal(kv.CodeNoLeader, 503)(w, r)
	return w.Result(), nil
}

// If every attempt is rejected, the outcome is known. The end of the call must not interrupt a last
// attempt and make it unknown.
func TestRejectedWriteIsNotApplied(t *testing.T) {
	for _, timeout := range []time.Duration{300 * time.Millisecond, 10 * time.Second} {
		t.Run(timeout.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, err := client.New(client.Config{HTTPClient: &http.Client{Transport: leaderless{}}, Timeout: timeout})
				if err != nil {
					t.Fatal(err)
				}
				_, err = c.Put(t.Context(), "k", nil, client.WriteOptions{})
				if !errors.Is(err, kv.ErrNoLeader) || kv.AsError(err).Outcome != kv.OutcomeNotApplied {
					t.Error(err)
				}
			})
		})
	}
}

// A node without a connection to the others waits for a leader until little of the call's time is left. The client
// must then still ask the next node.
func TestNextEndpointAfterAnIsolatedNode(t *testing.T) {
	network := roundTripper(func(r *http.Request) (*http.Response, error) {
		if r.URL.Hostname() == "isolated" {
			return leaderless{}.RoundTrip(r)
		}
		w := httptest.NewRecorder()
		if r.Method == http.MethodGet {
			found("v")(w, r)
		} else {
			created(w, r)
		}
		return w.Result(), nil
	})
	for _, timeout := range []time.Duration{time.Second, 3 * time.Second, 10 * time.Second} {
		t.Run(timeout.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				open := func() *client.Client {
					c, err := client.New(client.Config{
						Endpoints: []string{"isolated", "healthy"}, HTTPClient: &http.Client{Transport: network}, Timeout: timeout,
					})
					if err != nil {
						t.Fatal(err)
					}
					return c
				}
				if _, err := open().Put(t.Context(), "k", nil, client.WriteOptions{}); err != nil {
					t.Errorf("put: %v", err)
				}
				if _, _, err := open().Get(t.Context(), "k", kv.ReadOptions{}); err != nil {
					t.Errorf("get: %v", err)
				}
			})
		})
	}
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// The server gets less time than the caller has left, so that its response arrives in time.
func TestServerTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &node{script: []http.HandlerFunc{created}}
		ctx, cancel := context.WithTimeout(t.Context(), 4*time.Second)
		defer cancel()
		if _, err := inMemory(t, time.Minute, n.serve).Put(ctx, "k", nil, client.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		d, err := time.ParseDuration(n.seen()[0].query["timeout"])
		if err != nil || d > 3800*time.Millisecond || d < 2*time.Second {
			t.Errorf("timeout %s, %v", d, err)
		}
	})
}
