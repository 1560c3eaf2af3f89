package bench

import (
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// update measures guarded updates of pods and of the nodes' heartbeats, which three API servers watch.
func update(t *trial) {
	// An API server has a stream for each kind of object, and most of them are idle.
	t.each(apiServers*t.few(30), apiServers, func(c etcdClient, i int) {
		kind := t.registry(fmt.Sprint("kind", i/apiServers))
		idle := t.watch(t.ctx, clientv3.NewWatcher(c), kind, clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithProgressNotify())
		t.follow(idle, func(*clientv3.Event) { t.check(false, "a watch gets only the events of its keys") })
	})
	var lags Histogram
	pods := &resource{t: t, put: t.pod, revisions: t.fill(t.size(3000), t.pod)}
	pods.watch("pods", lags.Add)
	heartbeat := func(i int) clientv3.Op {
		return putOp(fmt.Sprintf("%skube-node-lease/node-%08x", t.registry("leases"), spread(i)), 500)
	}
	nodes := &resource{t: t, put: heartbeat, revisions: t.fill(t.size(2000), heartbeat)}
	nodes.watch("leases", func(time.Duration) {})
	t.settle()
	if t.wants("event") {
		_, took := t.paced(t.few(2000), 500, pods.contend)
		pods.awaitEvents()
		t.report("event", latencies(&lags, took))
	}
	if !t.Compact {
		t.note = "without compactions"
	}
	nodes.saturate("leases", t.few(12_000))
	pods.saturate("pods", t.few(6000))
}

// saturate measures n updates without pauses.
func (r *resource) saturate(name string, n int) {
	t := r.t
	if !t.wants(name, name+"-writes") {
		return
	}
	began := time.Now()
	r.burst(n)
	written := time.Since(began)
	r.awaitEvents()
	figures := rate(n, time.Since(began))
	t.settle()
	if t.WrittenBytes != nil && t.Compact && t.wants(name) {
		figures.WrittenBytes = r.steadyBytes(n)
	}
	t.report(name, figures)
	t.report(name+"-writes", rate(n, written))
}

// burst makes n updates without pauses. A compaction follows the middle of each quarter of them.
func (r *resource) burst(n int) {
	quarter := max(1, n/4)
	r.t.each(n, controllers, func(c etcdClient, i int) {
		if r.contend(c, i); i%quarter == quarter/2 {
			r.t.must(r.compact(c))
		}
	})
}

// steadyBursts is the number of bursts of steadyBytes.
const steadyBursts = 3

// steadyBytes returns the bytes to the disks for an update, with the removal of its history. One burst lacks that cost:
// it never fills the undo window, and a removal reaches the disk only with the flushes and merges of later writes. So
// steadyBytes suspends the window, and removes all history before each of several bursts.
func (r *resource) steadyBytes(n int) int64 {
	t, resume := r.t, func() error { return nil }
	if t.SuspendUndo != nil {
		var err error
		resume, err = t.SuspendUndo(t.ctx)
		t.must(err)
	}
	t.compactAll()
	before := t.WrittenBytes()
	for range steadyBursts {
		r.burst(n)
		r.awaitEvents()
		t.compactAll()
	}
	written := t.WrittenBytes() - before
	t.must(resume())
	return written / int64(steadyBursts*n)
}
