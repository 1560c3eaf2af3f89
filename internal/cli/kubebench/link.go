package kubebench

import (
	"context"
	"slices"
	"time"

	"github.com/settkv/sett/internal/cli/bench"
)

// link measures puts at the leader. They show the cost of the network between the nodes.
func link(t *trial) {
	conns := t.dial(len(t.Target.Endpoints))
	leader := slices.IndexFunc(conns, func(c client) (leads bool) {
		err := t.request(func(ctx context.Context) error {
			status, err := c.Status(ctx, c.Endpoints()[0])
			leads = err == nil && status.Leader == status.Header.MemberId
			return err
		})
		return err == nil && leads
	})
	if leader < 0 {
		t.note = "no endpoint is known to be the leader"
	} else {
		t.clients = conns[leader:][:1]
	}
	t.advance() // the first write of a new cluster is slow
	t.settle()
	put := func(sizeBytes int) func(client, int) {
		return func(c client, i int) { t.put(c, t.key("pods", i), sizeBytes) }
	}
	timed := func(name string, perSecond int) {
		if !t.wants(name) {
			return
		}
		var times bench.Histogram
		took := t.paced(t.few(max(100, 3*perSecond)), perSecond, func(c client, i int) {
			began := time.Now()
			put(256)(c, i)
			times.Add(time.Since(began))
		})
		t.report(name, latencies(&times, took))
	}
	timed("idle", 10)
	timed("busy", 300)
	t.repeat("small", 64, put(256))
	t.repeat("large", 128, put(32<<10))
}
