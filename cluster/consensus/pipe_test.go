package consensus

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// farTrip is the round trip between two servers that are far apart. All times here are those of the simulated clock.
const farTrip = 30 * time.Millisecond

// spread puts the servers farTrip apart. A leader needs up to two distancePeriods to notice that.
func (tc *testCluster) spread(jitter time.Duration) {
	for _, from := range tc.ids() {
		for _, to := range tc.ids() {
			tc.net.SetDelay(from, to, farTrip/2, jitter)
		}
	}
}

// farLeader spreads the servers, and returns the leader once it knows their distances and they have its log.
func (tc *testCluster) farLeader() *testNode {
	tc.spread(0)
	l := tc.leader()
	tc.put("first")
	for _, f := range tc.followers(l) {
		tc.until("the leader knows "+f.id, func() bool {
			a, _ := l.c.acks.get(f.id, l.c.Term())
			return a.distance() >= farTrip && a.match == l.c.LastIndex()
		})
	}
	return l
}

func TestFarWritesDoNotWaitForEachOther(t *testing.T) {
	t.Parallel()
	for name, load := range map[string]struct {
		n, bytes int
		pause    time.Duration
	}{
		"300 a second":    {300, 256, time.Second / 300},
		"5 000 a second":  {2000, 256, time.Second / 5000},
		"32 MiB a second": {300, 32 << 10, time.Millisecond},
		"a burst":         {28, 32 << 10, 0}, // the test network holds 1 MiB of a connection
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simulate(t, func(t *testing.T) {
				tc := newCluster(t, 3, nil)
				l := tc.farLeader()
				var clients sync.WaitGroup
				for i := range load.n {
					clients.Go(func() {
						began := time.Now()
						_, _, err := l.c.Propose(context.Background(), fmt.Appendf(nil, "%*d", load.bytes, i))
						if trips := float64(time.Since(began)) / float64(farTrip); err != nil || trips > 1.1 {
							t.Errorf("write %d took %.2f round trips: %v", i, trips, err)
						}
					})
					<-time.After(load.pause)
				}
				clients.Wait()
				tc.sameEverywhere()
			})
		})
	}
}

// TestSilentFollowerGetsBoundedMessages: the other follower keeps the cluster writing.
func TestSilentFollowerGetsBoundedMessages(t *testing.T) {
	t.Parallel()
	for _, size := range []int{10, maxBatchBytes - 100} {
		simulate(t, func(t *testing.T) {
			dc := newDiskCluster(t)
			l := dc.farLeader()
			silent := dc.followers(l)[0]
			h := dc.disk(silent).holdAt(stepReceived)
			var clients sync.WaitGroup
			for i := range 3 * maxFlight {
				clients.Go(func() { dc.put(fmt.Sprint(i, strings.Repeat("x", size))) })
				<-time.After(minSpacing)
			}
			clients.Wait()
			p := &l.c.trans.courier(raft.ServerID(silent.id)).pipe
			p.mu.Lock()
			n, bytes := len(p.sent), p.bytesLocked()
			p.mu.Unlock()
			if n < 2 || n > maxFlight || bytes > maxFlightBytes {
				t.Errorf("commands of %d bytes: %d messages with %d bytes are in flight", size, n, bytes)
			}
			close(h.release)
			dc.sameEverywhere()
		})
	}
}

// TestResponseConfirmsOnlyItsOwnEntries: three messages are in flight, and no follower writes the third. After the first
// response raft asks for the other two together.
func TestResponseConfirmsOnlyItsOwnEntries(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		dc := newDiskCluster(t)
		l := dc.farLeader()
		second := l.c.LastIndex() + 2
		var clients sync.WaitGroup
		for _, cmd := range []string{"a", "b", "c"} {
			clients.Go(func() { dc.put(cmd) })
			<-time.After(2 * minSpacing)
		}
		<-time.After(farTrip/2 - 3*minSpacing) // b has arrived, and c has not
		var holds []*hold
		for _, f := range dc.followers(l) {
			holds = append(holds, dc.disk(f).holdAt(stepReceived))
		}
		for _, h := range holds {
			if held := <-h.reached; held != second+1 {
				t.Errorf("a follower is held at entry %d, want %d", held, second+1)
			}
		}
		<-time.After(3 * farTrip)
		if commit := l.c.CommitIndex(); commit != second {
			t.Errorf("the followers have the log up to %d; the commit index is %d", second, commit)
		}
		for _, h := range holds {
			close(h.release)
		}
		clients.Wait()
		dc.sameEverywhere()
	})
}

// TestResponseOfAnEarlierTermIsNotUsed: a server that leads again may have other entries at the same indexes.
func TestResponseOfAnEarlierTermIsNotUsed(t *testing.T) {
	t.Parallel()
	old := &message{term: 3, after: 10, last: entryID{term: 3, index: 12}, done: make(chan struct{}), resp: raft.AppendEntriesResponse{Term: 3, Success: true}}
	close(old.done)
	for term, want := range map[uint64]*message{3: old, 5: nil} {
		p := pipe{sent: []*message{old}}
		if got := p.findLocked(&raft.AppendEntriesRequest{Term: term, PrevLogEntry: 10, Entries: make([]*raft.Log, 1)}); got != want {
			t.Errorf("term %d: got %+v, want %+v", term, got, want)
		}
		p.sent = []*message{old}
		end, _ := p.endLocked(ack{term: term, match: 10, matchTerm: 2, shortest: [2]time.Duration{farTrip}})
		if continues := end == old.last; continues != (want != nil) {
			t.Errorf("term %d: the next message follows entry %+v", term, end)
		}
	}
}

// writeSteadily proposes n commands, one each pause, and returns their sorted latencies. It calls between after each.
func writeSteadily(t *testing.T, l *testNode, n int, pause time.Duration, between func(i int)) []time.Duration {
	took := make([]time.Duration, n)
	var clients sync.WaitGroup
	for i := range n {
		clients.Go(func() {
			began := time.Now()
			if _, _, err := l.c.Propose(context.Background(), fmt.Append(nil, i)); err != nil {
				t.Errorf("write %d: %v", i, err)
			}
			took[i] = time.Since(began)
		})
		<-time.After(pause)
		between(i)
	}
	clients.Wait()
	slices.Sort(took)
	return took
}

func TestEntriesShareTheWritesOfASlowFarFollower(t *testing.T) {
	t.Parallel()
	for _, write := range []time.Duration{5 * time.Millisecond, 20 * time.Millisecond, 100 * time.Millisecond} {
		simulate(t, func(t *testing.T) {
			dc := newDiskCluster(t, production)
			l := dc.farLeader()
			for _, f := range dc.followers(l) {
				dc.disk(f).slow.Store(int64(write))
			}
			took := writeSteadily(t, l, 1000, 5*time.Millisecond/2, func(int) {})
			if median := took[len(took)/2]; median > farTrip+3*write {
				t.Errorf("with appends of %v, most writes take %v or more", write, median)
			}
		})
	}
}

// TestFarthestFollowerCatchesUp: the quorum makes more entries in a round trip to this follower than one message holds.
func TestFarthestFollowerCatchesUp(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc := newCluster(t, 3, production)
		l := tc.farLeader()
		far, trip := tc.followers(l)[0], 250*time.Millisecond
		tc.net.SetDelay(l.id, far.id, trip/2, 0)
		tc.net.SetDelay(far.id, l.id, trip/2, 0)
		<-time.After(3 * distancePeriod)
		const n = 5000
		writeSteadily(t, l, n, minSpacing, func(i int) {
			switch lag := l.c.LastIndex() - far.c.LastIndex(); {
			case i == 100:
				tc.net.Block(l.id, far.id)
			case i == 300:
				tc.net.Unblock(l.id, far.id)
			case i == n-1 && lag > uint64(2*trip/minSpacing):
				t.Errorf("the follower lacks %d entries", lag)
			}
		})
	})
}

func TestDeadConnectionIsFoundBeforeAWriteNeedsIt(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc := newCluster(t, 3, production)
		l := tc.put("first")
		tc.sameEverywhere()
		followers := tc.followers(l)
		tc.net.Mute(l.id, followers[0].id)
		<-time.After(30 * time.Second)
		tc.net.Isolate(followers[1].id, tc.ids()...)
		if _, _, err := l.c.Propose(tc.ctx(time.Second), make([]byte, 1<<20)); err != nil {
			t.Error(err)
		}
	})
}

func TestNewTermDoesNotWaitForOldMessages(t *testing.T) {
	t.Parallel()
	var p pipe
	old := p.wireLocked(3)
	defer p.idle.Stop()
	if p.wireLocked(3) != old || p.wireLocked(4) == old || old.broken.Load() == nil {
		t.Error("a wire must serve its term, and end with it")
	}
}

// hookedLogs calls read before the next read of an entry.
type hookedLogs struct {
	raft.LogStore
	read atomic.Pointer[func()]
}

func (h *hookedLogs) GetLog(index uint64, l *raft.Log) error {
	if read := h.read.Swap(nil); read != nil {
		(*read)()
	}
	return h.LogStore.GetLog(index, l)
}

func TestDeposedLeaderSendsNothingAhead(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc := newCluster(t, 3, func(_ string, cfg *Config) { cfg.Logs = &hookedLogs{LogStore: cfg.Logs} })
		l := tc.put("first")
		tc.sameEverywhere()
		to, term := tc.followers(l)[0], l.c.Term()
		// A server that seems to lack the last entry, and that raft doesn't know.
		l.c.acks.record("absent", ack{term: term, match: l.c.LastIndex() - 1, matchTerm: term})
		synctest.Wait()
		l.c.cfg.Logs.(monotonicLogs).LogStore.(*hookedLogs).read.Store(new(func() {
			tc.net.Isolate(l.id, tc.ids()...)
			tc.until("the leader is deposed", func() bool { return !l.c.IsLeader() })
		}))
		if l.c.trans.sendAhead("absent", raft.ServerAddress(to.id+":7000"), term, nil) || l.c.IsLeader() {
			t.Error("entries were sent although the leader was deposed while it read them")
		}
	})
}
