package bench

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

// lock measures turns at the mutex of etcd's client. Each waiter has its own connection.
func lock(t *trial) {
	waiters := max(2, t.size(100))
	if t.wants("turn") {
		(&mutex{t: t, prefix: t.Prefix + "locks/kept"}).measure("turn", waiters)
	}
	if !t.wants("sessions") {
		return
	}
	// Each earlier holder has left a deleted key, whose name is the id of its lease.
	m := &mutex{t: t, prefix: t.Prefix + "locks/new", newSessions: true}
	for left := t.size(10_000); left > 0; left -= 1000 {
		t.fill(min(left, 1000), func(int) clientv3.Op {
			return clientv3.OpPut(fmt.Sprintf("%s/%016x", m.prefix, rand.Int64()|1<<62), "")
		})
		t.do(t.client(0), clientv3.OpDelete(m.prefix+"/", clientv3.WithPrefix()))
	}
	t.compactAll()
	m.measure("sessions", waiters)
}

type mutex struct {
	t      *trial
	prefix string
	// newSessions gives each turn a lease of its own, as `etcdctl lock` does.
	newSessions bool
	// revision is the one at which the last holder got the mutex.
	holders, turns, revision atomic.Int64
}

// measure reports the turns in two spans, after a warm-up in which the queue of waiters forms.
func (m *mutex) measure(name string, waiters int) {
	t, warmUp := m.t, max(4, m.t.few(100))
	var finished atomic.Bool
	var left atomic.Int64
	for _, c := range t.dial(waiters) {
		// An interrupted Lock unlocks without a timeout. The key has a lease, so it can't outlive the cleanup.
		context.AfterFunc(t.ctx, func() { time.AfterFunc(t.Target.Timeout, func() { _ = c.Close() }) })
		t.goroutines.Go(func() {
			for !finished.Load() {
				session, err := concurrency.NewSession(c, concurrency.WithLease(t.grant(c, time.Minute)))
				t.must(err)
				for again := true; again; again = !m.newSessions && !finished.Load() {
					m.turn(concurrency.NewMutex(session, m.prefix), warmUp)
				}
				session.Orphan()
				t.revoke(c, session.Lease())
			}
			left.Add(1)
		})
	}
	t.await("a turn at the mutex", m.turns.Load, warmUp)
	began, before := time.Now(), int(m.turns.Load())
	t.sleep(2 * t.span())
	t.await("a turn at the mutex", m.turns.Load, before+1)
	figures := rate(int(m.turns.Load())-before, time.Since(began))
	finished.Store(true)
	t.await("the last turns at the mutex", left.Load, waiters)
	t.report(name, figures)
}

// turn locks and unlocks. In the warm-up it holds the mutex for a moment, so that a second holder would show.
func (m *mutex) turn(mu *concurrency.Mutex, warmUp int) {
	t := m.t
	t.must(mu.Lock(t.ctx))
	t.expect("the number of holders of a mutex", int(m.holders.Add(1)), 1)
	t.check(m.revision.Swap(mu.Header().Revision) < mu.Header().Revision, "each holder of a mutex has a higher revision than the last")
	if m.turns.Load() < int64(warmUp) {
		t.sleep(2 * time.Millisecond)
	}
	m.turns.Add(1)
	m.holders.Add(-1)
	t.must(t.request(mu.Unlock))
}
