package client_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// batchHandler responds to a batch.
type batchHandler func(w http.ResponseWriter, r *http.Request, calls []wire.BatchLine)

// busyClient returns a client with so many calls in progress that it batches all further ones. Its node passes batches to
// batched, and single requests to alone. It comes before the endpoints of cfg.
func busyClient(t *testing.T, cfg client.Config, batched batchHandler, alone http.HandlerFunc) *client.Client {
	t.Helper()
	held := make(chan struct{})
	cfg.Timeout, cfg.Endpoints = patience, slices.Insert(cfg.Endpoints, 0, newRawNode(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		switch r.URL.Path {
		case "/v1/kv/first":
			respondWith(204, "")(w, r)
		case "/v1/kv/held":
			held <- struct{}{}
			hang(w, r)
		case wire.BatchPath:
			var calls []wire.BatchLine
			for line := range bytes.Lines(body) {
				var c wire.BatchLine
				err := c.ParseCall(line)
				if calls = append(calls, c); err != nil {
					t.Error(err)
				}
			}
			batched(w, r, calls)
		default:
			alone(w, r)
		}
	}))
	c, err := client.New(cfg)
	if err == nil {
		_, err = c.Delete(t.Context(), "first", client.WriteOptions{})
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	for range 4 { // each of these goes alone, to the first endpoint
		go func() { _, _, _ = c.Get(t.Context(), "held", kv.ReadOptions{Consistency: kv.Leader}) }()
		<-held
	}
	return c
}

// sendResult sends a success of call i whose revision is the call's value.
func sendResult(w http.ResponseWriter, calls []wire.BatchLine, i int) {
	w.Header().Set("Sett-Node", "n1")
	w.Header().Set("Content-Type", wire.NDJSON)
	r := wire.BatchLine{Call: i, Status: 204}
	r.Headers.Set("Sett-Revision", string(calls[i].Body))
	_, _ = w.Write(r.AppendResult(nil))
	_ = http.NewResponseController(w).Flush()
}

func TestBatchedCallsGetTheirOwnResults(t *testing.T) {
	t.Parallel()
	var shared atomic.Bool
	c := busyClient(t, client.Config{}, func(w http.ResponseWriter, _ *http.Request, calls []wire.BatchLine) {
		shared.CompareAndSwap(false, len(calls) > 1)
		for i := range slices.Backward(calls) {
			sendResult(w, calls, i)
		}
	}, refusal(kv.CodeForbidden, 403))
	for !shared.Load() && !t.Failed() {
		var wg sync.WaitGroup
		for n := 1; n <= 300; n++ {
			wg.Go(func() {
				if res, err := c.Put(t.Context(), "k", []byte(strconv.Itoa(n)), client.WriteOptions{}); err != nil || res.Revision != kv.Revision(n) {
					t.Errorf("call %d got %+v, %v", n, res, err)
				}
			})
		}
		wg.Wait()
	}
}

// A write whose batch has failed goes alone with the same idempotency key. If that is rejected, the outcome is unknown unless the
// batch was certainly not executed.
func TestFailedBatchHasHonestOutcome(t *testing.T) {
	t.Parallel()
	lines := func(body string) http.HandlerFunc { return respondWith(200, body, "Content-Type", wire.NDJSON) }
	for name, tc := range map[string]struct {
		batch http.HandlerFunc
		want  kv.Outcome
	}{
		"older node":     {problem(404, map[string]any{"code": kv.CodeNotFound, "detail": wire.NoSuchResource, "outcome": kv.OutcomeNotApplied}), kv.OutcomeNotApplied},
		"overloaded":     {refusal(kv.CodeOverloaded, 429), kv.OutcomeNotApplied},
		"proxy refuses":  {foreign(403, "no"), kv.OutcomeNotApplied},
		"proxy fails":    {foreign(502, "no"), kv.OutcomeUnknown},
		"login page":     {foreign(200, "hello"), kv.OutcomeUnknown},
		"no response":    {breakOff, kv.OutcomeUnknown},
		"no result":      {lines(""), kv.OutcomeUnknown},
		"half a result":  {lines(`{"call":0,"body":"x"}` + "\n"), kv.OutcomeUnknown},
		"unknown call":   {lines(`{"call":1,"status":204}` + "\n"), kv.OutcomeUnknown},
		"without a call": {lines(`{"status":204}` + "\n"), kv.OutcomeUnknown},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			keys := make(chan string, 9)
			c := busyClient(t, client.Config{}, func(w http.ResponseWriter, r *http.Request, calls []wire.BatchLine) {
				keys <- calls[0].Headers.Get("Idempotency-Key")
				tc.batch(w, r)
			}, func(w http.ResponseWriter, r *http.Request) {
				keys <- r.Header.Get("Idempotency-Key")
				refusal(kv.CodeForbidden, 403)(w, r)
			})
			_, err := c.Put(t.Context(), "k", nil, client.WriteOptions{})
			if err == nil || kv.AsError(err).Outcome != tc.want || len(keys) != 2 {
				t.Fatalf("%v after %d requests, want the outcome %s after 2", err, len(keys), tc.want)
			}
			if first, second := <-keys, <-keys; first == "" || first != second {
				t.Errorf("the idempotency keys are %q and %q", first, second)
			}
		})
	}
}

func TestRefusedRouteIsNotTriedAgain(t *testing.T) {
	t.Parallel()
	var batches atomic.Int32
	c := busyClient(t, client.Config{}, func(w http.ResponseWriter, r *http.Request, _ []wire.BatchLine) {
		batches.Add(1)
		foreign(404, "")(w, r)
	}, respondWith(204, ""))
	for range 3 {
		if _, err := c.Put(t.Context(), "k", nil, client.WriteOptions{}); err != nil || batches.Load() != 1 {
			t.Fatalf("%v after %d batches", err, batches.Load())
		}
	}
}

func TestCanceledCallLeavesItsBatch(t *testing.T) {
	t.Parallel()
	for shared := false; !shared && !t.Failed(); {
		ctx, cancel := context.WithCancel(t.Context())
		canceled, size := make(chan struct{}), make(chan int, 1)
		var batched sync.Map // has the idempotency keys
		c := busyClient(t, client.Config{}, func(w http.ResponseWriter, r *http.Request, calls []wire.BatchLine) {
			for _, call := range calls {
				batched.Store(call.Headers.Get("Idempotency-Key"), true)
			}
			victim := slices.IndexFunc(calls, func(c wire.BatchLine) bool { return len(c.Body) == 0 })
			if victim >= 0 {
				cancel()
				<-canceled
			}
			for i := range calls {
				if i != victim {
					sendResult(w, calls, i)
				}
			}
			if victim >= 0 {
				hang(w, r) // the client ends a request for which nobody waits
				size <- len(calls)
			}
		}, func(w http.ResponseWriter, r *http.Request) { // calls that begin after the cancellation may go alone
			if _, again := batched.Load(r.Header.Get("Idempotency-Key")); again {
				t.Error("a call has lost the result of its batch")
			}
			respondWith(204, "")(w, r)
		})
		var wg sync.WaitGroup
		for range 20 {
			wg.Go(func() {
				if _, err := c.Put(t.Context(), "k", []byte("7"), client.WriteOptions{}); err != nil {
					t.Errorf("another call failed: %v", err)
				}
			})
		}
		wg.Go(func() {
			defer close(canceled)
			if _, err := c.Put(ctx, "k", nil, client.WriteOptions{}); !errors.Is(err, context.Canceled) || kv.AsError(err).Outcome != kv.OutcomeUnknown {
				t.Errorf("the canceled call returned %v", err)
			}
		})
		wg.Wait()
		shared = t.Failed() || <-size > 1
	}
}

func TestCallLeavesAHangingBatchForAnotherEndpoint(t *testing.T) {
	t.Parallel()
	cfg := client.Config{Endpoints: []string{newRawNode(t, respondWith(204, ""))}}
	c := busyClient(t, cfg, func(w http.ResponseWriter, r *http.Request, _ []wire.BatchLine) { hang(w, r) }, hang)
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Second) // the first attempt gets half of it
	defer cancel()
	if _, err := c.Put(ctx, "k", nil, client.WriteOptions{}); err != nil {
		t.Error(err)
	}
}

func TestBusyWriterFindsTheLeader(t *testing.T) {
	t.Parallel()
	var asked, found atomic.Bool
	leader := newRawNode(t, func(w http.ResponseWriter, r *http.Request) {
		asked.CompareAndSwap(false, r.URL.Path == "/livez")
		found.CompareAndSwap(false, r.Method != http.MethodGet)
		respondWith(204, "", "Sett-Node", "n2")(w, r)
	})
	cfg := client.Config{Endpoints: []string{leader}}
	c := busyClient(t, cfg, func(w http.ResponseWriter, _ *http.Request, calls []wire.BatchLine) {
		w.Header().Set("Sett-Leader", "n2")
		sendResult(w, calls, 0)
	}, respondWith(204, ""))
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for !found.Load() {
		if _, err := c.Put(ctx, "k", []byte("1"), client.WriteOptions{}); err != nil {
			t.Fatalf("no write has reached the leader: %v", err)
		}
	}
	if !asked.Load() {
		t.Error("the client has reached the leader only after a failure of the follower")
	}
}

type wrappedTransport struct{ http.RoundTripper }

func TestCallsThatGoAlone(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		cfg   client.Config
		value string
	}{
		"disabled":      {cfg: client.Config{DisableBatching: true}},
		"own transport": {cfg: client.Config{HTTPClient: &http.Client{Transport: wrappedTransport{&http.Transport{}}}}},
		"big value":     {value: strings.Repeat("v", 17<<10)},
	} {
		batched := func(http.ResponseWriter, *http.Request, []wire.BatchLine) { t.Errorf("%s: got a batch", name) }
		c := busyClient(t, tc.cfg, batched, respondWith(204, ""))
		if _, err := c.Put(t.Context(), "k", []byte(tc.value), client.WriteOptions{}); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
