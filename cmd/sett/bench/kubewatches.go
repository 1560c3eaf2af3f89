package bench

import (
	"context"
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// catchUp measures watches that begin at an old revision, as they do after the restart of a node or a client.
func catchUp(t *trial) {
	const instances, perService = 5, 20
	services, all := t.size(1000), t.Prefix+"services/"
	n := services * perService
	service := func(i int) string { return fmt.Sprintf("%sapp-%04d/", all, i%services) }
	from := t.revision() + 1
	t.each(n, 64, func(c etcdClient, i int) { t.put(c, fmt.Sprint(service(i), i/services%instances), 300) })
	t.settle()
	// replay reads the events of a prefix from a new stream.
	replay := func(c etcdClient, prefix string, events int, options ...clientv3.OpOption) {
		ctx, cancel := context.WithCancel(t.ctx)
		defer cancel()
		responses := t.watch(ctx, clientv3.NewWatcher(c), prefix, append(options, clientv3.WithPrefix(), clientv3.WithRev(from))...)
		got, timer := 0, t.deadline("the events of a watch that catches up")
		defer timer.Stop()
		for resp := range responses {
			t.must(resp.Err())
			if got += len(resp.Events); got >= events {
				break
			}
			timer.Reset(t.Target.Timeout)
		}
		t.expect("the number of events", got, events)
	}
	narrow := func(c etcdClient, i int) { replay(c, service(i), perService) }
	t.repeat("one", 1, narrow)
	if t.wants("many") {
		t.writes("many", t.few(500), 500, narrow)
	}
	if t.wants("all") {
		watches, took := t.loop(1, t.span(), func(etcdClient, int) { replay(t.client(0), all, n, clientv3.WithPrevKV()) })
		t.report("all", rate(watches*n, took))
	}
}

// audience is a set of watches that record the lag of their events.
type audience struct {
	t    *trial
	ctx  context.Context // of the watches
	end  context.CancelFunc
	key  func(i int) string // of the watch or the put with that number
	lags Histogram
}

func (t *trial) newAudience(name string, keys int) *audience {
	a := &audience{t: t, key: func(i int) string { return fmt.Sprintf("%sconfig/%s/%d", t.Prefix, name, stride(i, keys)) }}
	a.ctx, a.end = context.WithCancel(t.ctx)
	return a
}

func (a *audience) add(stream clientv3.Watcher, i int) {
	key := a.key(i)
	a.t.follow(a.t.watch(a.ctx, stream, key), func(e *clientv3.Event) {
		a.t.check(string(e.Kv.Key) == key, "a watch gets only the events of its key")
		a.lags.Add(a.t.lag(e))
	})
}

// measure reports the lag of the events of paced puts, each of which reaches so many watches. It then ends the watches.
func (a *audience) measure(name string, puts, perSecond, reach int) {
	t := a.t
	puts, took := t.paced(puts, perSecond, func(c etcdClient, i int) { t.put(c, a.key(i), 200) })
	t.await("the events of all puts", a.lags.Count, puts*reach)
	t.expect("the number of events", int(a.lags.Count()), puts*reach)
	t.report(name, latencies(&a.lags, took))
	a.end()
	t.settle()
}

// fanOut measures the time from the start of a put to its event. Ten streams share a connection.
func fanOut(t *trial) {
	if t.wants("few") {
		a := t.newAudience("few", 1)
		t.each(apiServers, 1, func(c etcdClient, i int) { a.add(c, i) })
		a.measure("few", t.few(100), 50, apiServers)
	}
	n := t.size(1000)
	conns := t.dial(max(apiServers, n/10))
	if t.wants("same") {
		a := t.newAudience("same", 1)
		t.each(n, 64, func(_ etcdClient, i int) { a.add(clientv3.NewWatcher(conns[i%len(conns)]), i) })
		t.settle()
		a.measure("same", t.few(20), 5, n)
	}
	if t.wants("create", "own") {
		a, streams := t.newAudience("own", 10*n), make([]clientv3.Watcher, n)
		for i := range streams {
			streams[i] = clientv3.NewWatcher(conns[i%len(conns)])
		}
		t.writes("create", 10*n, 64, func(_ etcdClient, i int) { a.add(streams[i%n], i) })
		a.measure("own", t.few(2000), 500, 1)
	}
}
