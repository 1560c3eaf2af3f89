package client_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// fakeQueue is a cluster with one queue, for tests of Queue.Work on a fake clock. Its only job has the id j.
type fakeQueue struct {
	t *testing.T
	// handlers replace the success of take, extend, finish, txn, release, dead, recall or read. They are set before work.
	handlers map[string]http.HandlerFunc
	free     chan uint64 // the next attempts of the job
	stop     context.CancelFunc

	mu       sync.Mutex
	requests []string // all but takes, with their delays, times to live and reasons
	reports  []client.WorkReport
}

var (
	noContent = respondWith(http.StatusNoContent, "")
	notHolder = problem(http.StatusConflict, map[string]any{
		"code": kv.CodeConflict, "reason": kv.ReasonNotHolder, "outcome": kv.OutcomeNotApplied,
	})
	errDown = errors.New("the service is down")
)

// withFakeQueue runs a parallel test with a queue whose job is free for these attempts.
func withFakeQueue(t *testing.T, test func(*testing.T, *fakeQueue), attempts ...uint64) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		q := &fakeQueue{t: t, handlers: map[string]http.HandlerFunc{}, free: make(chan uint64, 100)}
		for _, n := range attempts {
			q.free <- n
		}
		test(t, q)
	})
}

func (q *fakeQueue) serve(w http.ResponseWriter, r *http.Request) {
	action, query := path.Base(r.URL.Path), r.URL.Query()
	switch {
	case query.Has("dead"):
		action = "dead"
	case query.Get("id") == "none":
		action = "recall"
	case r.Method == http.MethodGet:
		action = "read"
	}
	if action != "take" && action != "recall" && r.Method == http.MethodPost {
		q.mu.Lock()
		q.requests = append(q.requests, strings.TrimSpace(action+" "+query.Get("delay")+query.Get("ttl")+query.Get("reason")))
		q.mu.Unlock()
	}
	switch handler := q.handlers[action]; {
	case handler != nil:
		handler(w, r)
	case action == "take":
		q.take(w, r)
	case action == "recall":
		notHolder(w, r)
	case action == "read":
		refusal(kv.CodeForbidden, http.StatusForbidden)(w, r)
	default:
		noContent(w, r)
	}
}

func (q *fakeQueue) take(w http.ResponseWriter, r *http.Request) {
	select {
	case n := <-q.free:
		const job = `{"id":"j","key":"q/_jobs/j","claim":"q/_held/j","fence":%d,"attempt":%d,"value":"v"}`
		respondWith(http.StatusOK, fmt.Sprintf(job, 10+n, n))(w, r)
	case <-time.After(10 * time.Second):
		noContent(w, r)
	case <-r.Context().Done():
	}
}

// work runs Queue.Work for two hours, or until stop is called.
func (q *fakeQueue) work(o client.WorkOptions, do client.WorkFunc) error {
	transport := byHandler(q.serve)
	c, err := client.New(client.Config{Endpoints: []string{"a.test"}, HTTPClient: &http.Client{Transport: transport}})
	if err != nil {
		q.t.Fatal(err)
	}
	defer wait.For(context.Background(), time.Minute) // the background calls end
	defer c.Close()
	ctx, stop := context.WithTimeout(q.t.Context(), 2*time.Hour)
	defer stop()
	q.stop = stop
	o.Report = func(r client.WorkReport) { q.reports = append(q.reports, r) }
	return c.Queue("q").Work(ctx, o, do)
}

// mustWork is work that must succeed and report these events, apart from outages.
func (q *fakeQueue) mustWork(o client.WorkOptions, do client.WorkFunc, want ...client.WorkEvent) {
	q.t.Helper()
	if err := q.work(o, do); err != nil {
		q.t.Fatal(err)
	}
	var got []client.WorkEvent
	for _, r := range q.reports {
		if r.Event != client.WorkUnavailable {
			got = append(got, r.Event)
		}
	}
	if !slices.Equal(got, want) {
		q.t.Fatalf("the reports are %+v, want %q", q.reports, want)
	}
}

// wantRequests compares the beginnings of the requests other than takes.
func (q *fakeQueue) wantRequests(want ...string) {
	q.t.Helper()
	if !slices.EqualFunc(q.requests, want, strings.HasPrefix) {
		q.t.Errorf("the requests are %q, want %q", q.requests, want)
	}
}

// failWith returns a function that returns err at once.
func failWith(err error) client.WorkFunc {
	return func(context.Context, kv.Job) ([]kv.Op, error) { return nil, err }
}

// workFor returns a function that succeeds after d, unless its context ends.
func workFor(d time.Duration) client.WorkFunc {
	return func(ctx context.Context, _ kv.Job) ([]kv.Op, error) {
		wait.For(ctx, d)
		return nil, ctx.Err()
	}
}

// firstFor returns a handler that calls first for d after its first request, and then calls then.
func firstFor(d time.Duration, first, then http.HandlerFunc) http.HandlerFunc {
	end := sync.OnceValue(func() time.Time { return time.Now().Add(d) })
	return func(w http.ResponseWriter, r *http.Request) {
		if time.Now().Before(end()) {
			first(w, r)
		} else {
			then(w, r)
		}
	}
}

func bodyOf(r *http.Request) string {
	body, _ := io.ReadAll(r.Body)
	return string(body)
}
