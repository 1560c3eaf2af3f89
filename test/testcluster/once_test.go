package testcluster

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/test/long"
)

// incr is one increment, or one pin, under its own idempotency key, with the response to it.
type incr struct {
	key      string
	pin      bool
	acked    bool
	body     string
	revision string
}

// incrementer sends increments. It retries each one until it gets a response, and sends some of them again afterwards.
type incrementer struct {
	c        *Cluster
	rng      *rand.Rand
	replays  *atomic.Int64
	done     *atomic.Int64
	problems []string
}

func (w *incrementer) do(ctx context.Context, in *incr) {
	again := w.rng.IntN(6) == 0
	req := Request{Method: http.MethodPost, Path: "/v1/kv/counter?op=incr&timeout=1s", Header: http.Header{"Idempotency-Key": {in.key}}}
	if in.pin {
		req.Path, req.Body = "/v1/pins?timeout=1s", `{"revision":1,"ttl":"1h"}`
	}
	for ctx.Err() == nil {
		rctx, cancel := context.WithTimeout(ctx, 1500*time.Millisecond)
		n := w.c.Nodes[w.rng.IntN(len(w.c.Nodes))]
		a, err := w.c.Do(rctx, n, req)
		cancel()
		if err != nil || a.Status != http.StatusOK {
			if err == nil && a.Status < 500 && a.Status != http.StatusTooManyRequests {
				w.problems = append(w.problems, fmt.Sprintf("%s: %d %s", in.key, a.Status, a.Body))
				return
			}
			wait.For(ctx, workerPause)
			continue
		}
		replayed := a.Header.Get("Sett-Replayed") == "true"
		if replayed {
			w.replays.Add(1)
		}
		body, revision := strings.TrimSpace(string(a.Body)), a.Header.Get("Sett-Revision")
		if in.acked {
			if !replayed || body != in.body || (revision != in.revision && !in.pin) {
				w.problems = append(w.problems, fmt.Sprintf("%s: %s at revision %s (replayed: %v), was %s at %s", in.key, body, revision, replayed, in.body, in.revision))
			}
			return
		}
		in.acked, in.body, in.revision = true, body, revision
		w.done.Add(1)
		if !again {
			return
		}
	}
}

// One of pinEach requests of TestExactlyOnce makes a pin.
const pinEach = 21

// Clients increment a counter and make some pins under ordinary and numbered keys, while leaders are killed and disconnected.
// They retry each request that got no response, and some that got one. Each request must be applied exactly once, and a retry
// must get the first response.
func TestExactlyOnce(t *testing.T) {
	t.Parallel()
	seed := seedOf(t)
	counted, faults, wantReplays := long.Size(300, 1000), long.Size(3, 10), long.Size[int64](15, 50)
	total := counted * pinEach / (pinEach - 1)
	c := StartWith(t, 3, seed, FastElections)
	put(t, c, c.Nodes[0], "first", "v")
	rng := rand.New(rand.NewPCG(seed, 31))
	incrs := make([]incr, total)
	var next, done, replays atomic.Int64
	var wg sync.WaitGroup
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	workers := make([]*incrementer, 6)
	// The gate holds some operations back, so that clients are active during all faults.
	gate := make(chan struct{}, total)
	for i := range workers {
		w := &incrementer{c: c, rng: rand.New(rand.NewPCG(seed, uint64(300+i))), replays: &replays, done: &done}
		workers[i] = w
		sequence := i
		wg.Go(func() {
			for {
				select {
				case <-gate:
				case <-ctx.Done():
					return
				}
				i := next.Add(1) - 1
				if i >= int64(total) {
					return
				}
				incrs[i].key, incrs[i].pin = fmt.Sprintf("incr %d", i), i%pinEach == pinEach-1
				if i%2 == 0 { // each worker has a sequence of its own
					incrs[i].key = fmt.Sprintf("sett-seq:%026d:%d:%[2]d", sequence, i)
				}
				w.do(ctx, &incrs[i])
			}
		})
	}
	each := total / (faults + 1) / 2
	released := 0
	release := func(n int) {
		for ; n > 0 && released < total; n-- {
			gate <- struct{}{}
			released++
		}
	}
	counts := map[string]int{}
	for range faults {
		release(each)
		counts[fault(t, c, rng, func(n int64) {
			n, from := min(n, 10), done.Load()
			release(int(n) + len(workers)) // all earlier operations may be done
			atLeast(c, 90*time.Second, "the clients to make progress", n, func() int64 { return done.Load() - from })
		})]++
		c.Net.Heal()
		c.AwaitReady(30 * time.Second)
	}
	release(total)
	close(gate)
	wg.Wait()
	if ctx.Err() != nil {
		t.Fatal("the increments did not finish in time")
	}
	for _, w := range workers {
		for _, p := range w.problems {
			t.Error(p)
		}
	}
	numbers := map[string]bool{}
	pins := map[string]bool{}
	for _, in := range incrs {
		if !in.acked || numbers[in.body] {
			t.Errorf("%+v: no response, or the response to another request", in)
		}
		numbers[in.body] = true
		var pin struct{ ID string }
		if in.pin && json.Unmarshal([]byte(in.body), &pin) == nil {
			pins[pin.ID] = true
		}
	}
	a := c.insist(c.Nodes[0], Request{Method: http.MethodGet, Path: "/v1/kv/counter"})
	if string(a.Body) != fmt.Sprint(counted) {
		t.Errorf("the counter is at %s after %d increments", a.Body, counted)
	}
	held := c.insist(c.Nodes[0], Request{Method: http.MethodPost, Path: "/v1/compact", Body: `{"revision":2}`})
	var compaction struct {
		HeldBy []string `json:"held_by"`
	}
	if json.Unmarshal(held.Body, &compaction) != nil || len(pins) != total-counted || len(compaction.HeldBy) != len(pins) {
		t.Errorf("%d pins were made and %d were acknowledged, of %d: %s", len(compaction.HeldBy), len(pins), total-counted, held.Body)
	}
	for _, id := range compaction.HeldBy {
		if !pins[id] {
			t.Errorf("pin %s was made, but no client got a response with it", id)
		}
	}
	if replays.Load() < wantReplays {
		t.Errorf("only %d replays were seen, want at least %d", replays.Load(), wantReplays)
	}
	t.Logf("faults: %v; counter %s, %d pins, %d replays", counts, a.Body, len(pins), replays.Load())
	sameContent(t, c)
}
