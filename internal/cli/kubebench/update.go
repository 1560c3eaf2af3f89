package kubebench

import (
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/settkv/sett/internal/cli/bench"
)

// update measures guarded updates of pods and of the nodes' heartbeats, which three API servers watch.
func update(t *trial) {
	// An API server has a stream for each kind of object, and most of them are idle.
	t.each(apiServers*t.few(30), apiServers, func(c client, i int) {
		kind := t.registry(fmt.Sprint("kind", i/apiServers))
		idle := t.watch(t.ctx, clientv3.NewWatcher(c), kind, clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithProgressNotify())
		t.follow(idle, func(*clientv3.Event) { t.check(false, "a watch gets only the events of its keys") })
	})
	var lags bench.Histogram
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

// saturate measures n updates without pauses. A compaction follows the middle of each quarter of them.
func (r *resource) saturate(name string, n int) {
	t, quarter := r.t, max(1, n/4)
	if !t.wants(name, name+"-writes") {
		return
	}
	if t.countsRemoval() {
		t.removeHistory() // that of earlier rows
	}
	before, began := t.writtenBytes(), time.Now()
	t.each(n, controllers, func(c client, i int) {
		if r.contend(c, i); i%quarter == quarter/2 {
			t.must(r.compact(c))
		}
	})
	written := time.Since(began)
	r.awaitEvents()
	figures := rate(n, time.Since(began))
	if t.countsRemoval() {
		t.removeHistory()
	} else {
		t.settle()
	}
	figures.WrittenBytes = (t.writtenBytes() - before) / int64(n)
	t.report(name, figures)
	t.report(name+"-writes", rate(n, written))
}

func (t *trial) countsRemoval() bool { return t.WrittenBytes != nil && t.Compact }

// removeHistory is like compactAll, but also removes the history that the store keeps for an undo. A short row never
// fills that window, and would lack a cost that each write has in the long run.
func (t *trial) removeHistory() {
	if t.SuspendUndo == nil {
		t.compactAll()
		return
	}
	resume, err := t.SuspendUndo(t.ctx)
	t.must(err)
	t.compactAll()
	t.must(resume())
}

func (t *trial) writtenBytes() int64 {
	if t.WrittenBytes == nil {
		return 0
	}
	return t.WrittenBytes()
}
