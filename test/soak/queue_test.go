//go:build linux

package soak

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/check"
)

func TestJobMustEndExactlyOnce(t *testing.T) {
	for _, c := range []struct {
		first, second attempt // their ids, fences and numbers are right unless they are set
		results, dead int
		want          string
	}{
		{first: attempt{released: true}, second: attempt{finished: true}},
		{second: attempt{unknown: true}},
		{second: attempt{unknown: true, withResult: true}, results: 1},
		{dead: 1},
		{want: "is lost"},
		{second: attempt{unknown: true, withResult: true}, want: "is lost"},
		{second: attempt{finished: true, withResult: true}, dead: 1, want: "lost its result"},
		{second: attempt{finished: true, withResult: true}, results: 2, want: "ended twice"},
		{second: attempt{finished: true}, dead: 1, want: "ended twice"},
		{second: attempt{withResult: true}, results: 1, want: "rejected finish"},
		{first: attempt{finished: true}, want: "had lost it"},
		{second: attempt{released: true, finished: true}, want: "had lost it"},
		{second: attempt{id: "other"}, want: "added twice"},
		{first: attempt{released: true, due: time.Unix(2, 0)}, second: attempt{taken: time.Unix(1, 0)}, want: "its delay"},
		{second: attempt{fence: 1}, want: "two workers"},
		{second: attempt{number: 1}, want: "count of attempts"},
		{second: attempt{number: jobAttempts + 1}, want: "count of attempts"},
	} {
		c.first.id, c.second.id = "id", cmp.Or(c.second.id, "id")
		c.first.fence, c.second.fence = 1, cmp.Or(c.second.fence, 2)
		c.first.number, c.second.number = 1, cmp.Or(c.second.number, 2)
		job := jobRecord{id: "id", attempts: []attempt{c.second, c.first}}
		got := cmp.Or(job.checkAttempts(), job.checkEnd(c.results, c.dead))
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

// queueAt returns the load of the queue q at a server.
func queueAt(t *testing.T, url string) *workQueue {
	sett, err := client.New(client.Config{Endpoints: []string{url}})
	check.Must(t, err)
	t.Cleanup(func() { sett.Close() })
	c := &coordination{load: &load{ledger: blackbox.NewLedger(nil)}, counts: map[figure]int{}}
	return &workQueue{crowd{c, sett}, "q", sett.Queue("q"), map[string]*jobRecord{}}
}

func TestQueueLoadNoticesAWrongServer(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Sett-Node", "n1")
		switch path.Base(r.URL.Path) {
		case "q":
			_, _ = io.WriteString(w, `{"taken":1}`)
		case "take":
			w.WriteHeader(http.StatusNoContent)
		default:
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(http.StatusConflict)
			_, _ = io.WriteString(w, `{"code":"conflict","outcome":"not-applied"}`)
		}
	}))
	t.Cleanup(server.Close)
	q := queueAt(t, server.URL)
	if err := q.drain(t.Context()); err == nil || !strings.Contains(err.Error(), "no worker gets them") {
		t.Errorf("a job that never returns: %v", err)
	}
	q.finish(t.Context(), kv.Job{ID: "a", Fence: 2, Value: []byte("unknown")}, attempt{})
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	q.persist(ctx, func(context.Context) error {
		defer stop()
		_, err := q.queue.Add(ctx, nil, client.OnceOptions{})
		return err
	})
	for _, want := range []string{"which nobody has added", "its retry was rejected"} {
		if got := strings.Join(q.load.ledger.Violations(), "\n"); !strings.Contains(got, want) {
			t.Errorf("the violations lack %q: %s", want, got)
		}
	}
}
