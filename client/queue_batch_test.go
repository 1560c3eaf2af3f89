package client_test

import (
	"context"
	"errors"
	"net/http"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

const takenJob = `{"id":"a","key":"q/_jobs/a","claim":"q/_held/a","fence":7,"attempt":1,"value":"v"}`

// sendResults gives all calls of a batch the same result.
func sendResults(w http.ResponseWriter, calls []wire.BatchLine, status int, body string) {
	w.Header().Set("Sett-Node", "n1")
	w.Header().Set("Content-Type", wire.NDJSON)
	for i := range calls {
		_, _ = w.Write((&wire.BatchLine{Call: i, Status: status, Body: []byte(body)}).AppendResult(nil))
	}
}

func TestCallsOfAQueueGoInBatches(t *testing.T) {
	t.Parallel()
	paths := make(chan string, 9)
	c := busyClient(t, client.Config{}, func(w http.ResponseWriter, _ *http.Request, calls []wire.BatchLine) {
		if calls[0].Headers.Get("Idempotency-Key") == "" {
			t.Errorf("%s has no idempotency key", calls[0].Path)
		}
		paths <- calls[0].Path
		sendResults(w, calls, 200, takenJob)
	}, refusal(kv.CodeForbidden, 403))
	q, ctx := c.Queue("a?/b"), t.Context()
	_, added := q.Add(ctx, []byte("v"), client.OnceOptions{})
	job, taken := q.Take(ctx, client.TakeOptions{Wait: time.Hour})
	err := errors.Join(added, taken, q.Extend(ctx, job, time.Hour), q.Release(ctx, job), q.Finish(ctx, job))
	if err != nil || job.Fence != 7 {
		t.Fatalf("%+v, %v", job, err)
	}
	for _, want := range []string{"add?", "take?timeout=0s", "extend?", "release?", "finish?"} {
		if got := <-paths; !strings.HasPrefix(got, "/v1/queues/a%3F%2Fb/"+want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestTakeWaitsAloneAfterAnEmptyTry(t *testing.T) {
	t.Parallel()
	var tries atomic.Int32
	c := busyClient(t, client.Config{}, func(w http.ResponseWriter, _ *http.Request, calls []wire.BatchLine) {
		tries.Add(1)
		sendResults(w, calls, 204, "")
	}, func(w http.ResponseWriter, r *http.Request) {
		if wait, _ := time.ParseDuration(r.URL.Query().Get("timeout")); wait == 0 {
			t.Errorf("%s does not wait", r.URL)
		}
		respondWith(200, takenJob)(w, r)
	})
	if _, err := c.Queue("q").Take(t.Context(), client.TakeOptions{}); !errors.Is(err, client.ErrNoJob) {
		t.Errorf("without a wait: %v", err)
	}
	job, err := c.Queue("q").Take(t.Context(), client.TakeOptions{Wait: 10 * time.Second})
	if err != nil || job.Fence != 7 || tries.Load() != 2 {
		t.Errorf("%+v, %v after %d tries", job, err, tries.Load())
	}
}

func TestBigCallOfAQueueGoesAlone(t *testing.T) {
	t.Parallel()
	c := busyClient(t, client.Config{}, func(http.ResponseWriter, *http.Request, []wire.BatchLine) {
		t.Error("got a batch")
	}, respondWith(200, takenJob))
	big := strings.Repeat("v", 17<<10)
	_, err := c.Queue("q").Add(t.Context(), []byte(big), client.OnceOptions{})
	if err := errors.Join(err, c.Queue("q").Finish(t.Context(), kv.Job{ID: big, Fence: 7})); err != nil {
		t.Error(err)
	}
}

// strandedTake is a node on which a take in a batch claims a job, but its result does not arrive.
type strandedTake struct {
	// strand runs in place of the result.
	strand http.HandlerFunc
	// lateClaim delays the claim until a retry has found the queue empty.
	lateClaim bool
	released  chan string // gets the action and the fence of each call with another key

	mu  sync.Mutex
	key string
}

func (n *strandedTake) batch(w http.ResponseWriter, r *http.Request, calls []wire.BatchLine) {
	key := calls[0].Headers.Get("Idempotency-Key")
	n.mu.Lock()
	first := n.key == ""
	if first {
		n.key = key
	}
	n.mu.Unlock()
	if first {
		n.strand(w, r)
	} else {
		refusal(kv.CodeOverloaded, 429)(w, r) // the call comes again alone
	}
}

func (n *strandedTake) alone(w http.ResponseWriter, r *http.Request) {
	n.mu.Lock()
	defer n.mu.Unlock()
	sameKey := r.Header.Get("Idempotency-Key") == n.key
	switch action := path.Base(r.URL.Path); {
	case action == "take" && sameKey && n.lateClaim:
		n.lateClaim = false
		respondWith(204, "")(w, r)
	case action == "take" && sameKey:
		respondWith(200, takenJob)(w, r)
	case sameKey:
		refusal(kv.CodeConflict, 409)(w, r)
	default:
		n.released <- action + " " + r.URL.Query().Get("fence")
		respondWith(204, "")(w, r)
	}
}

func TestTakeWithoutAResultInItsBatchFreesItsJob(t *testing.T) {
	t.Parallel()
	for _, want := range []error{context.Canceled, client.ErrNoJob} {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		n := &strandedTake{strand: breakOff, lateClaim: true, released: make(chan string, 9)}
		if errors.Is(want, context.Canceled) {
			n.lateClaim, n.strand = false, func(w http.ResponseWriter, r *http.Request) {
				cancel()
				hang(w, r)
			}
		}
		c := busyClient(t, client.Config{}, n.batch, n.alone)
		if _, err := c.Queue("q").Take(ctx, client.TakeOptions{}); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
		select {
		case got := <-n.released:
			if got != "release 7" {
				t.Errorf("%v: got %s", want, got)
			}
		case <-time.After(patience):
			t.Fatalf("%v: the job stays claimed", want)
		}
	}
}

func TestWorkerOfABusyClientWaitsAlone(t *testing.T) {
	t.Parallel()
	c := busyClient(t, client.Config{}, func(w http.ResponseWriter, _ *http.Request, calls []wire.BatchLine) {
		if strings.Contains(calls[0].Path, "/take?") {
			t.Errorf("a batch has %s", calls[0].Path)
		}
		sendResults(w, calls, 204, "")
	}, respondWith(200, takenJob))
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	err := c.Queue("q").Work(ctx, client.WorkOptions{}, func(context.Context, kv.Job) ([]kv.Op, error) {
		stop()
		return nil, nil
	})
	if err != nil {
		t.Error(err)
	}
}
