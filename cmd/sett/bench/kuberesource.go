package bench

import (
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// resource is a kind of object that controllers update and API servers watch.
type resource struct {
	t         *trial
	put       func(i int) clientv3.Op
	revisions []int64 // of each object; accessed atomically
	// applied counts the updates that succeeded, and unknown those whose request failed.
	applied, unknown atomic.Int64
	watchers         [apiServers]struct{ events, revision atomic.Int64 }
	// compactable is the revision that all watchers had at the last compaction.
	compactable atomic.Int64
}

// watch starts the watchers, which ask for previous values as kube-apiserver does. They call onEvent with each event's lag.
func (r *resource) watch(kind string, onEvent func(time.Duration)) {
	t := r.t
	options := []clientv3.OpOption{clientv3.WithRev(t.revision() + 1), clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithProgressNotify()}
	for i := range r.watchers {
		w := &r.watchers[i]
		t.follow(t.watch(t.ctx, clientv3.NewWatcher(t.client(i)), t.registry(kind), options...), func(e *clientv3.Event) {
			t.check(e.PrevKv != nil && e.PrevKv.Version == e.Kv.Version-1, "an event has the previous version of its key")
			t.check(w.revision.Swap(e.Kv.ModRevision) < e.Kv.ModRevision, "an event arrives once")
			onEvent(t.lag(e))
			w.events.Add(1)
		})
	}
}

// update updates an object, and retries after a conflict.
func (r *resource) update(c etcdClient, object int) error {
	for revision := atomic.LoadInt64(&r.revisions[object]); ; {
		current, applied, err := r.t.guarded(c, revision, r.put(object))
		if err != nil {
			r.unknown.Add(1)
			return err
		}
		if revision = current; applied {
			atomic.StoreInt64(&r.revisions[object], revision)
			r.applied.Add(1)
			return nil
		}
	}
}

// contend makes the update with the number i. One update in twenty begins with a conflict.
func (r *resource) contend(c etcdClient, i int) {
	object := stride(i, len(r.revisions))
	if i%20 == 0 {
		_, applied, err := r.t.guarded(c, atomic.LoadInt64(&r.revisions[object])-1, r.put(object))
		r.t.must(err)
		r.t.check(!applied, "a guard with an old revision fails")
	}
	r.t.must(r.update(c, object))
}

// awaitEvents blocks until each watcher has the events of all updates. No update may be in flight.
func (r *resource) awaitEvents() {
	for i := range r.watchers {
		events := &r.watchers[i].events
		r.t.await("the events of all updates", events.Load, int(r.applied.Load()))
		r.t.check(events.Load() <= r.applied.Load()+r.unknown.Load(), "each event belongs to an update")
	}
}

// compact discards the history that all watchers had at the last call, as kube-apiserver keeps one interval of history.
func (r *resource) compact(c etcdClient) error {
	seen := r.watchers[0].revision.Load()
	for i := range r.watchers {
		seen = min(seen, r.watchers[i].revision.Load())
	}
	return r.t.compact(c, r.compactable.Swap(seen))
}
