package bench

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	// bigWriters is the number of connections, and bigFlight the number of updates that all of them may have in flight.
	bigWriters, bigFlight = 10, 1000
	// bigPeriod is the time between compactions. A short run has three periods.
	bigPeriod = 90 * time.Second
)

// period has the figures of a part of the run, or of all of it.
type period struct {
	began  time.Time
	writes tally // its errors include those of compactions
	lags   Histogram
}

// report reports the figures. until is the time since the start of the run, or 0 for the whole run.
func (p *period) report(t *trial, until time.Duration) {
	writes, events := latencies(&p.writes.latencies, time.Since(p.began)), latencies(&p.lags, time.Since(p.began))
	writes.Errors, writes.Until, events.Until = p.writes.errors.Load(), until.Seconds(), until.Seconds()
	t.report("write", writes)
	t.report("event", events)
}

// bigCluster updates big pods in an open loop: a latency counts from the time at which the update was due. An update that
// is not sent within the timeout counts as an error, as does a failed update or compaction.
func bigCluster(t *trial) {
	n, perSecond, length := cmp.Or(t.Pods, t.size(150_000)), cmp.Or(t.Rate, 1000), cmp.Or(t.Duration, 30*time.Minute)
	pod := func(i int) clientv3.Op {
		return clientv3.OpPut(t.key("pods", i), cut(podText(), 10_000+int(spread(i)>>8)%10_000))
	}
	began := time.Now()
	pods := &resource{t: t, put: pod, revisions: t.fillBy(10, 16, n, pod)}
	t.report("create", rate(n, time.Since(began)))
	if !t.wants("write", "event") {
		return
	}
	t.settle()
	writers := t.dial(bigWriters)
	var whole period
	var current atomic.Pointer[period]
	current.Store(&period{})
	pods.watch("pods", func(lag time.Duration) {
		whole.lags.Add(lag)
		current.Load().lags.Add(lag)
	})
	count := func(latency time.Duration, err error) {
		whole.writes.add(latency, err)
		current.Load().writes.add(latency, err)
	}
	whole.began = time.Now()
	current.Store(&period{began: whole.began})
	write := func(_ etcdClient, i int) {
		due := dueAt(whole.began, i, perSecond)
		t.sleep(time.Until(due))
		err := errBacklog
		if time.Since(due) < t.Target.Timeout {
			err = pods.update(writers[i%bigWriters], rand.N(n)) // a fixed order would make merges and caches too cheap
		}
		count(time.Since(due), err)
	}
	t.each(2, 2, func(c etcdClient, role int) {
		if role == 0 {
			t.each(int(math.Ceil(length.Seconds()*float64(perSecond))), bigFlight, write)
			return
		}
		step := min(bigPeriod, length/3+1)
		for until := step; until < length; until += step {
			t.sleep(time.Until(whole.began.Add(until)))
			current.Swap(&period{began: time.Now()}).report(t, until)
			if err := pods.compact(c); err != nil {
				count(0, err)
			}
		}
	})
	pods.awaitEvents()
	current.Load().report(t, length)
	whole.report(t, 0)
	if err := whole.writes.firstError.Load(); err != nil {
		t.must(fmt.Errorf("%d requests failed; the first: %w", whole.writes.errors.Load(), *err))
	}
}

var errBacklog = errors.New("an update was not sent within the timeout, because the store does not keep up")
