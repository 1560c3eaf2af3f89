package testcluster

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/test/long"
)

// eventLine is a line of a watch.
type eventLine struct {
	Type     string `json:"type"`
	Revision uint64 `json:"revision"`
	Key      string `json:"key"`
	Value    string `json:"value"`
	Version  uint64 `json:"version"`
	Last     bool   `json:"last"`
	Code     string `json:"code"`
	Previous *struct {
		Value   string `json:"value"`
		Version uint64 `json:"version"`
	} `json:"previous"`
}

// String leaves out the fields that only some watchers request.
func (e *eventLine) String() string {
	return fmt.Sprintf("%d %s %s=%s v%d", e.Revision, e.Type, e.Key, e.Value, e.Version)
}

// errGone means that a watch was interrupted and must continue at another node.
var errGone = errors.New("interrupted")

// observer watches during faults and checks the guarantees of a watch.
type observer struct {
	name     string
	query    string
	prefix   string // of the keys that it watches; may be empty
	sse      bool
	previous bool
	slow     bool
	roams    bool // changes to another node at each reconnect

	c    *Cluster
	rng  *rand.Rand
	node int

	notified func(*eventLine) // called with each event once its revision is complete; may be nil

	next   uint64 // first revision that was not received completely
	events []*eventLine
	open   []*eventLine // events of a revision whose last event has not arrived
	breaks int
	lastID string
}

// watch follows the changes until it has received everything up to the revision in upTo, which may be set later.
func (o *observer) watch(ctx context.Context, upTo *atomic.Uint64) error {
	for {
		err := o.stream(ctx, upTo)
		if !errors.Is(err, errGone) {
			return err
		}
		wait.For(ctx, workerPause)
		o.breaks++
		o.open = nil
		if o.roams {
			o.node = o.rng.IntN(len(o.c.Nodes))
		}
	}
}

func (o *observer) stream(ctx context.Context, upTo *atomic.Uint64) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	q := o.query + "&timeout=1s"
	resume := o.sse && o.lastID != ""
	if !resume {
		q += fmt.Sprintf("&from=%d", o.next)
	}
	req := Request{Method: http.MethodGet, Path: "/v1/watch?" + q, Header: http.Header{}}
	if o.sse {
		req.Header.Set("Accept", "text/event-stream")
	}
	if resume {
		req.Header.Set("Last-Event-ID", o.lastID)
	}
	resp, err := req.Open(ctx, o.c.http, o.c.Nodes[o.node].url())
	if err != nil {
		return cmp.Or(ctx.Err(), errGone)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		b, _ := io.ReadAll(resp.Body)
		if resp.StatusCode == http.StatusServiceUnavailable || resp.StatusCode == http.StatusGatewayTimeout {
			return errGone
		}
		return fmt.Errorf("%s: %d %s", q, resp.StatusCode, b)
	}
	var src io.Reader = resp.Body
	if o.slow {
		src = &slowly{resp.Body}
	}
	lines := bufio.NewScanner(src)
	lines.Buffer(nil, 16<<20)
	id := ""
	for lines.Scan() {
		line := lines.Text()
		if o.sse {
			// An empty line ends an event, and only then is its id valid.
			if v, ok := strings.CutPrefix(line, "id: "); ok {
				id = v
			}
			if line == "" && id != "" {
				o.lastID = id
			}
			line, _ = strings.CutPrefix(line, "data: ")
		}
		if strings.HasPrefix(line, "{") {
			if err := o.take([]byte(line)); err != nil {
				return err
			}
		}
		if r := upTo.Load(); r != 0 && o.next > r {
			return nil
		}
	}
	return cmp.Or(ctx.Err(), errGone)
}

// slowly reads in small pieces with pauses, to simulate a slow client.
type slowly struct{ io.Reader }

func (s *slowly) Read(p []byte) (int, error) {
	wait.For(context.Background(), 3*time.Millisecond)
	return s.Reader.Read(p[:min(len(p), 200)])
}

// take compares a line with the earlier ones.
func (o *observer) take(line []byte) error {
	var e eventLine
	if err := json.Unmarshal(line, &e); err != nil {
		return errGone // interrupted within a line; a line that is always malformed makes the test time out
	}
	switch e.Type {
	case "error":
		return errGone
	case "progress":
		if len(o.open) > 0 {
			return fmt.Errorf("progress to %d in the middle of revision %d", e.Revision, o.open[0].Revision)
		}
		if e.Revision+1 < o.next {
			return fmt.Errorf("progress decreased from %d to %d", o.next-1, e.Revision)
		}
		o.next = e.Revision + 1
		return nil
	case "put", "delete", "expire":
	default:
		return fmt.Errorf("a line of type %q", e.Type)
	}
	if e.Revision < o.next || len(o.open) > 0 && e.Revision != o.open[0].Revision {
		return fmt.Errorf("%s: arrived after progress to revision %d, with %d events of an incomplete revision", line, o.next-1, len(o.open))
	}
	o.open = append(o.open, &e)
	if e.Last {
		for _, e := range o.open {
			if o.notified != nil {
				o.notified(e)
			}
		}
		o.events = append(o.events, o.open...)
		o.open, o.next = nil, e.Revision+1
	}
	return nil
}

// scribble changes random keys until ctx ends.
func scribble(ctx context.Context, c *Cluster, rng *rand.Rand, done *atomic.Int64) {
	key := func() string { return [...]string{"w/a", "w/b", "w/c", "x/a", "x/b", "y"}[rng.IntN(6)] }
	for n := 0; wait.For(ctx, workerPause); n++ {
		value := fmt.Sprintf("%d-%d", n, rng.Uint32())
		r := Request{Method: http.MethodPut, Path: "/v1/kv/" + key() + "?timeout=1s", Body: value}
		switch p := rng.IntN(20); {
		case p < 3:
			r.Path += "&ttl=300ms"
		case p < 6:
			r.Method, r.Body = http.MethodDelete, ""
		case p < 8:
			r = Request{Method: http.MethodDelete, Path: "/v1/kv?timeout=1s&prefix=" + url.QueryEscape([...]string{"w/", "x/"}[rng.IntN(2)])}
		case p < 13:
			put := func() string { return fmt.Sprintf(`{"put":{"key":%q,"value":%q}}`, key(), value) }
			r = Request{Method: http.MethodPost, Path: "/v1/txn?timeout=1s", Body: `{"then":[` + put() + "," + put() + "," + put() + `]}`}
		}
		rctx, cancel := context.WithTimeout(ctx, 1500*time.Millisecond)
		if a, err := c.Do(rctx, c.Nodes[rng.IntN(len(c.Nodes))], r); err == nil && a.Status < 300 {
			done.Add(1)
		}
		cancel()
	}
}

// Watchers of every kind receive every change once, in order and in complete revisions, during all faults.
func TestWatchUnderFaults(t *testing.T) {
	t.Parallel()
	seed := seedOf(t)
	faults := long.Size(3, 9)
	c := StartWith(t, 3, seed, FastElections)
	rng := rand.New(rand.NewPCG(seed, 51))
	ctx, cancel := context.WithTimeout(context.Background(), 4*time.Minute)
	defer cancel()
	wctx, stopWriting := context.WithCancel(ctx)
	defer stopWriting()

	var done atomic.Int64
	var writers, watchers sync.WaitGroup
	for i := range 3 {
		wrng := rand.New(rand.NewPCG(seed, uint64(500+i)))
		writers.Go(func() { scribble(wctx, c, wrng, &done) })
	}
	var upTo atomic.Uint64
	observers := []*observer{
		{name: "all keys", query: "prefix="},
		{name: "slow", query: "prefix=", slow: true},
		{name: "roams", query: "prefix=", roams: true},
		{name: "events of the server", query: "prefix=", sse: true, roams: true},
		{name: "previous", query: "prefix=&previous=1", previous: true},
		{name: "one key", query: "key=w%2Fa", prefix: "w/a"},
		{name: "prefix", query: "prefix=w%2F", prefix: "w/", node: 1},
		{name: "range", query: "start=x&end=y", prefix: "x/", node: 2, roams: true},
	}
	errs := make([]error, len(observers))
	for i, o := range observers {
		o.c, o.next, o.rng = c, 1, rand.New(rand.NewPCG(seed, uint64(600+i)))
		watchers.Go(func() { errs[i] = o.watch(ctx, &upTo) })
	}
	progress := progressOf(c, &done)
	progress(30)
	counts := storm(t, c, rng, faults, progress)
	progress(50)
	stopWriting()
	writers.Wait()
	// Every watcher must receive these last changes. Keys may still expire after them.
	sameContent(t, c)
	var last uint64
	for _, key := range []string{"y", "x/a", "w/a"} {
		a := c.insist(c.Nodes[0], Request{Method: http.MethodPut, Path: "/v1/kv/" + key, Body: "end"})
		if a.Status >= 300 {
			t.Fatalf("%d %s", a.Status, a.Body)
		}
		_, err := fmt.Sscan(a.Header.Get("Sett-Revision"), &last)
		must(t, err)
	}
	upTo.Store(last)
	watchers.Wait()
	for i, o := range observers {
		if errs[i] != nil {
			t.Fatalf("%s: %v", o.name, errs[i])
		}
	}

	// The history as each node reports it at the end.
	var want []*eventLine
	for i := range c.Nodes {
		ref := &observer{name: "reference", query: "prefix=&previous=1", previous: true, c: c, node: i, next: 1}
		must(t, ref.watch(ctx, &upTo))
		if i == 0 {
			want = ref.events
		}
		compareEvents(t, fmt.Sprintf("node %d", i+1), ref.events, want, last)
	}
	checkFold(t, c, want, last)
	for _, o := range observers {
		var mine []*eventLine
		for _, e := range want {
			if strings.HasPrefix(e.Key, o.prefix) {
				mine = append(mine, e)
			}
		}
		compareEvents(t, o.name, o.events, mine, last)
		if o.previous {
			checkPrevious(t, o.events)
		}
		t.Logf("%s: %d events, interrupted %d times", o.name, len(o.events), o.breaks)
	}
	t.Logf("faults: %v; %d revisions", counts, last)
}

func compareEvents(t *testing.T, name string, got, want []*eventLine, upTo uint64) {
	t.Helper()
	lines := func(events []*eventLine) (out []string) {
		for _, e := range events {
			if e.Revision <= upTo {
				out = append(out, e.String())
			}
		}
		return out
	}
	g, w := lines(got), lines(want)
	if slices.Equal(g, w) {
		return
	}
	i := 0
	for i < min(len(g), len(w)) && g[i] == w[i] {
		i++
	}
	t.Errorf("%s: %d events, want %d; from number %d on: %q, want %q", name, len(g), len(w), i, g[i:min(i+3, len(g))], w[i:min(i+3, len(w))])
}

// checkFold applies the events up to a revision and compares the result with a read at that revision.
func checkFold(t *testing.T, c *Cluster, events []*eventLine, upTo uint64) {
	t.Helper()
	state := map[string]string{}
	for _, e := range events {
		if e.Revision > upTo {
			break
		}
		delete(state, e.Key)
		if e.Type == "put" {
			state[e.Key] = e.Value
		}
	}
	a := c.insist(c.Nodes[1], Request{Method: http.MethodGet, Path: fmt.Sprintf("/v1/kv?revision=%d", upTo)})
	var page struct {
		Items []struct{ Key, Value string }
	}
	if err := json.Unmarshal(a.Body, &page); err != nil || len(page.Items) != len(state) {
		t.Errorf("%d keys in the events, %d in the store: %v", len(state), len(page.Items), err)
	}
	for _, it := range page.Items {
		if v, ok := state[it.Key]; !ok || v != it.Value {
			t.Errorf("%s is %q in the store and %q in the events", it.Key, it.Value, v)
		}
	}
}

// checkPrevious checks that the previous value of each change equals the result of the change before it.
func checkPrevious(t *testing.T, events []*eventLine) {
	t.Helper()
	state := map[string]*eventLine{}
	for _, e := range events {
		before := state[e.Key]
		if (before == nil) != (e.Previous == nil) || before != nil && (before.Value != e.Previous.Value || before.Version != e.Previous.Version) {
			t.Errorf("%s: previous %+v, the event before was %v", e, e.Previous, before)
		}
		state[e.Key] = e
		if e.Type != "put" {
			delete(state, e.Key)
		}
	}
}
