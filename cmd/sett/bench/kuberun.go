package bench

import (
	"context"
	"errors"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// KubeConfig describes a run.
type KubeConfig struct {
	// Target is the cluster. Its Timeout must be positive. It also limits how long a load waits for a watch or a mutex.
	Target Target
	// Prefix begins each key. The run deletes all keys that have it.
	Prefix string
	// Rows names loads and single rows, such as "list" or "update/pods". Default: all loads but Big.
	Rows []string
	// Scale multiplies the numbers of keys, versions, watchers, waiters and leases. Below 1 it also reduces the numbers of
	// requests and the pauses. It must be positive.
	Scale float64
	// Duration is the length of a row that has no fixed number of requests. Default: 1.5 s, and 30 minutes for Big.
	Duration time.Duration
	// LatencySpan is the least length of a row of latencies, except in Big. By default such a row takes seconds.
	LatencySpan time.Duration
	// Pods and Rate are the pods of Big and its updates a second. Default: 150 000 times Scale, and 1 000.
	Pods, Rate int
	// Compact allows compactions, which discard the history of the whole store.
	Compact bool
	// Keep leaves the keys and leases behind. It saves time if the cluster is discarded afterwards.
	Keep bool
	// Settle waits for the background work that follows writes. Default: a pause of a second.
	Settle func(context.Context)
	// WrittenBytes, if not nil, returns the bytes that all nodes have written to their disks so far. It needs
	// Compact, because the rows that count them also count the removal of their history.
	WrittenBytes func() int64
	// SuspendUndo, if not nil, makes compactions remove the history that the store would keep for an undo, until resume
	// is called.
	SuspendUndo func(context.Context) (resume func() error, err error)
	// Report is called with each row when it is measured, never concurrently.
	Report func(KubeRow)
}

// RunKube runs the selected rows of a load, whose name must be one that Loads returns. If ctx ends, it waits for the requests
// in flight, cleans up, and returns an error.
func RunKube(ctx context.Context, cfg KubeConfig, name string) error {
	l, t := loads[loadIndex(name)], &trial{KubeConfig: cfg, load: name}
	var leftOut []KubeRow
	for _, r := range l.rows {
		switch {
		case !l.selects(cfg.Rows, r.name):
		case !cfg.Compact && l.selects(compacting, r.name):
			leftOut = append(leftOut, KubeRow{Name: name + "/" + r.name, Work: r.work, LeftOut: true})
		default:
			t.rows = append(t.rows, r)
		}
	}
	if len(t.rows) > 0 {
		if err := errors.Join(t.execute(ctx, l.run), t.cleanUp(context.WithoutCancel(ctx))); err != nil {
			return fmt.Errorf("load %s: %w", name, err)
		}
	}
	for _, r := range leftOut {
		cfg.Report(r)
	}
	return nil
}

// cleanUp removes the leases and keys of a trial that has ended, and their history if that is allowed.
func (t *trial) cleanUp(ctx context.Context) error {
	if t.Keep {
		return nil
	}
	granted := t.granted
	err := (&trial{KubeConfig: t.KubeConfig}).execute(ctx, func(t *trial) {
		t.each(len(granted), 128, func(c etcdClient, i int) { t.revoke(c, granted[i]) })
		c := t.client(0)
		for more := true; more; {
			page := t.get(c, t.Prefix, clientv3.WithPrefix(), clientv3.WithKeysOnly(), clientv3.WithLimit(cleanKeys))
			if len(page.Kvs) == 0 {
				break
			}
			t.do(c, clientv3.OpDelete(t.Prefix, clientv3.WithRange(keyAfter(page))))
			more = page.More
		}
		t.must(t.compact(c, t.revision()))
	})
	if err != nil {
		return fmt.Errorf("keys with the prefix %q and leases may be left, because the cleanup failed: %w", t.Prefix, err)
	}
	return nil
}
