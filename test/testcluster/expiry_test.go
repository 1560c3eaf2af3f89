package testcluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/settkv/sett/cluster/replica"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/test/long"
)

// expiringKey is a key with a ttl, and the times of its events.
type expiringKey struct {
	ttl         time.Duration
	sent, acked time.Time // acked is zero until the write is acknowledged
	notified    time.Time // when a watcher received its expiry
}

// expiringKeys are the keys of an expiry test.
type expiringKeys struct {
	mu   sync.Mutex
	keys map[string]*expiringKey
}

func (m *expiringKeys) add(key string, ttl time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.keys[key] = &expiringKey{ttl: ttl, sent: time.Now()}
}

func (m *expiringKeys) acked(key string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.keys[key].acked = time.Now()
}

func (m *expiringKeys) note(e *eventLine) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if k := m.keys[e.Key]; k != nil && e.Type == "expire" {
		k.notified = time.Now()
	}
}

// waiting counts the keys with a ttl of at most a minute that were acknowledged and have not expired.
func (m *expiringKeys) waiting() (n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, k := range m.keys {
		if !k.acked.IsZero() && k.ttl < time.Minute && k.notified.IsZero() {
			n++
		}
	}
	return n
}

// No key expires early, despite faults of the leader, the network and the clock of one node. Every key expires in the
// end.
func TestExpiryKeepsTheTime(t *testing.T) {
	long.Test(t)
	t.Parallel()
	seed := seedOf(t)
	faults := long.Size(2, 5)
	c := StartWith(t, 3, seed, FastElections)
	rng := rand.New(rand.NewPCG(seed, 71))
	ctx, cancel := context.WithTimeout(context.Background(), 4*time.Minute)
	defer cancel()
	wctx, stopWriting := context.WithCancel(ctx)
	defer stopWriting()

	all := &expiringKeys{keys: map[string]*expiringKey{}}
	put := func(ctx context.Context, n *Node, key string, ttl time.Duration) bool {
		all.add(key, ttl)
		rctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		a, err := c.Do(rctx, n, Request{Method: http.MethodPut, Path: "/v1/kv/" + key + "?timeout=1500ms&ttl=" + ttl.String(), Body: "v"})
		if err != nil || a.Status >= 300 {
			return false
		}
		all.acked(key)
		return true
	}
	// These keys must still exist at the end. A clock that jumps by an hour would expire them.
	putLasting := func(name string) {
		c.until(20*time.Second, "a write of "+name, func() bool { return put(ctx, c.Nodes[0], name, 50*time.Minute) })
	}
	putLasting("long/before")

	var upTo atomic.Uint64
	watcher := &observer{name: "expiry", query: "prefix=", roams: true, c: c, next: 1, rng: rand.New(rand.NewPCG(seed, 72)), notified: all.note}
	var watching, writing sync.WaitGroup
	var watchErr error
	watching.Go(func() { watchErr = watcher.watch(ctx, &upTo) })
	var done atomic.Int64
	for i := range 3 {
		wrng := rand.New(rand.NewPCG(seed, uint64(700+i)))
		writing.Go(func() {
			for n := 0; wait.For(wctx, workerPause); n++ {
				ttl := time.Duration(100+wrng.IntN(2500)) * time.Millisecond
				if put(wctx, c.Nodes[wrng.IntN(3)], fmt.Sprintf("k/%d/%d", i, n), ttl) {
					done.Add(1)
				}
			}
		})
	}
	progress := progressOf(c, &done)
	counts := map[string]int{}
	for range faults {
		// One clock is wrong by an hour, in either direction, and the others are correct.
		off := c.Nodes[rng.IntN(len(c.Nodes))]
		for _, n := range c.Nodes {
			n.SetClock(0)
		}
		off.SetClock([]time.Duration{time.Hour, -time.Hour}[rng.IntN(2)])
		progress(20)
		counts[fault(t, c, rng, progress)]++
		c.Net.Heal()
		c.AwaitReady(30 * time.Second)
		progress(20)
	}
	stopWriting()
	writing.Wait()
	putLasting("long/after")
	c.Await(60*time.Second, "all keys to expire", func() error {
		if n := all.waiting(); n > 0 {
			return fmt.Errorf("%d keys have not expired", n)
		}
		return nil
	})
	for _, key := range []string{"long/before", "long/after"} {
		for _, n := range c.Nodes {
			if a := c.insist(n, Request{Method: http.MethodGet, Path: "/v1/kv/" + key}); a.Status != http.StatusOK {
				t.Errorf("%s at %s: %d %s", key, n.ID, a.Status, a.Body)
			}
		}
	}
	upTo.Store(uint64(c.Nodes[0].Running().Replica().Revision()))
	watching.Wait()
	if watchErr != nil {
		t.Fatal(watchErr)
	}

	ended, latest := 0, time.Duration(0)
	for key, k := range all.keys {
		if k.notified.IsZero() {
			continue // never acknowledged, or with a long ttl
		}
		ended++
		if early := k.sent.Add(k.ttl).Sub(k.notified); early > 0 {
			t.Errorf("%s with ttl %v expired %v early", key, k.ttl, early)
		}
		if !k.acked.IsZero() {
			latest = max(latest, k.notified.Sub(k.acked.Add(k.ttl)))
		}
	}
	if ended < 20*faults {
		t.Errorf("only %d keys expired", ended)
	}
	t.Logf("%d keys expired, at most %v late; faults: %v", ended, latest, counts)
}

// A node that was down at the last write receives that write late. If it leads next, the cluster's clock must not go on
// from the time of that write: keys would live longer by the time since then.
func TestReturningNodeKnowsTheTime(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := startSteady(t, 3, seedOf(t))
	leader := c.Leader()
	back := c.except(leader)[0]
	must(t, back.Stop())
	c.must(leader, Request{Method: http.MethodPut, Path: "/v1/kv/last", Body: "v"}, http.StatusCreated)
	quiet := time.Now()
	c.until(10*time.Second, "a time without writes", func() bool { return time.Since(quiet) >= 3*time.Second })
	must(t, back.Start())
	c.AwaitReady(30 * time.Second)
	before := clockOf(t, leader)
	err := changeMembers(t.Context(), own(leader), replica.MemberChange{Transfer: &back.ID})
	must(t, err)
	// The response of a write shows that the new leader has set its clock.
	c.must(back, Request{Method: http.MethodPut, Path: "/v1/kv/next", Body: "v"}, http.StatusCreated)
	if late := before.Sub(clockOf(t, back)); late > time.Second {
		t.Errorf("the new leader's clock is %v behind", late)
	}
}

// A load leaves out the keys that have expired. A follower must know the time for that, also if the last write was long
// ago. Otherwise the load would replace newer keys, which would then expire.
func TestFollowerImportsNoExpiredKeys(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := startSteady(t, 3, seedOf(t))
	leader := c.Leader()
	follower := c.except(leader)[0]
	c.must(follower, Request{Method: http.MethodPut, Path: "/v1/kv/a", Body: "new"}, http.StatusCreated)
	expired := clockOf(t, leader).Add(time.Second)
	c.until(10*time.Second, "the time of the old key", func() bool {
		return clockOf(t, leader).After(expired.Add(time.Second))
	})
	old := fmt.Sprintf(`{"key":"a","value":"old","expires_at":%q}`, expired.Format(time.RFC3339Nano))
	load := Request{Method: http.MethodPost, Path: "/v1/kv", Body: old, Header: http.Header{"Content-Type": {"application/x-ndjson"}}}
	c.must(follower, load, http.StatusOK)
	if a, err := c.Do(t.Context(), follower, Request{Method: http.MethodGet, Path: "/v1/kv/a"}); err != nil || string(a.Body) != "new" {
		t.Errorf("the key is now %d %s, %v", a.Status, a.Body, err)
	}
}

// After a start of all nodes, only a leader knows how long they were down. A load must wait for it, or it would take keys
// that have expired meanwhile for live ones.
func TestImportAfterAStartKnowsTheTime(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := Start(t, 3, seedOf(t))
	c.must(c.Nodes[0], Request{Method: http.MethodPut, Path: "/v1/kv/a", Body: "new"}, http.StatusCreated)
	for _, n := range c.Nodes {
		must(t, n.Stop())
		n.SetClock(time.Hour)
	}
	must(t, c.Nodes[0].Start())
	loaded := make(chan error, 1)
	go func() {
		old := fmt.Sprintf(`{"key":"a","value":"old","expires_at":%q}`, time.Now().Add(time.Minute).Format(time.RFC3339Nano))
		_, err := c.try(t.Context(), c.Nodes[0], Request{
			Method: http.MethodPost, Path: "/v1/kv?timeout=30s", Body: old, Header: http.Header{"Content-Type": {"application/x-ndjson"}},
		}, http.StatusOK)
		loaded <- err
	}()
	for _, n := range c.Nodes[1:] {
		must(t, n.Start())
	}
	if err := <-loaded; err != nil {
		t.Fatalf("load: %v", err)
	}
	if a, err := c.Do(t.Context(), c.Nodes[0], Request{Method: http.MethodGet, Path: "/v1/kv/a"}); err != nil || string(a.Body) != "new" {
		t.Errorf("the key is now %d %s, %v", a.Status, a.Body, err)
	}
}

func clockOf(t *testing.T, n *Node) time.Time {
	t.Helper()
	now, err := n.Running().Replica().Now(t.Context())
	must(t, err)
	return now
}

// A restart of all nodes moves the cluster clock to the wall clocks. If it had lagged, leases would end early by as much.
func TestClusterClockDoesNotLagAfterASlowStart(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const slow = 4 * time.Second
	c := Start(t, 1, seedOf(t))
	n := c.Nodes[0]
	put(t, c, n, "k", "v")
	stopped := n.Stop()
	n.SlowLog(slow)
	must(t, stopped, n.Start())
	c.until(time.Minute, "the leader's clock", func() bool { return n.Running().FSM().Stamp() != 0 })
	n.SlowLog(0)
	wall := time.Now()
	if lag := wall.Sub(time.UnixMilli(int64(n.Running().FSM().Stamp()))); lag >= slow {
		t.Errorf("the cluster clock is %v behind the wall clock", lag)
	}
}
