package bench

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// request calls send with a context that only the timeout ends: an abandoned write could be applied after the cleanup. The
// context has no deadline, because gRPC would send that to the server.
func (t *trial) request(send func(context.Context) error) error {
	t.must(nil)
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	defer time.AfterFunc(t.Target.Timeout, cancel).Stop()
	err := send(ctx)
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("no response within %v", t.Target.Timeout)
	}
	return err
}

func (t *trial) try(c etcdClient, op clientv3.Op) (resp clientv3.OpResponse, err error) {
	err = t.request(func(ctx context.Context) error {
		resp, err = c.Do(ctx, op)
		return err
	})
	return resp, err
}

func (t *trial) do(c etcdClient, op clientv3.Op) clientv3.OpResponse {
	resp, err := t.try(c, op)
	t.must(err)
	return resp
}

func (t *trial) get(c etcdClient, key string, options ...clientv3.OpOption) *clientv3.GetResponse {
	return t.do(c, clientv3.OpGet(key, options...)).Get()
}

// put writes an object of that size, and returns its revision.
func (t *trial) put(c etcdClient, key string, sizeBytes int) int64 {
	return t.do(c, putOp(key, sizeBytes)).Put().Header.Revision
}

// revision returns the newest revision.
func (t *trial) revision() int64 { return t.get(t.client(0), t.Prefix).Header.Revision }

// advance makes a new revision that changes no key of a load, and returns it.
func (t *trial) advance() int64 { return t.put(t.client(0), t.Prefix, stampBytes) }

// keyAfter returns the key at which the next page begins. The page must have a key.
func keyAfter(page *clientv3.GetResponse) string {
	return string(page.Kvs[len(page.Kvs)-1].Key) + "\x00"
}

// guarded applies op as kube-apiserver does: only if its key is at the revision, which is 0 for an absent key. It returns
// the key's revision afterwards.
func (t *trial) guarded(c etcdClient, revision int64, op clientv3.Op) (current int64, applied bool, err error) {
	key := string(op.KeyBytes())
	guard := clientv3.Compare(clientv3.ModRevision(key), "=", revision)
	resp, err := t.try(c, clientv3.OpTxn([]clientv3.Cmp{guard}, []clientv3.Op{op}, []clientv3.Op{clientv3.OpGet(key)}))
	if err != nil {
		return 0, false, err
	}
	current = resp.Txn().Header.Revision
	if applied = resp.Txn().Succeeded; !applied {
		t.expect("the number of responses in a transaction", len(resp.Txn().Responses), 1)
		found := resp.Txn().Responses[0].GetResponseRange().GetKvs()
		t.check(len(found) == 1, "a guard fails only if the key has changed")
		current = found[0].ModRevision
	}
	t.check(current > revision, "the revision of a key rises")
	return current, applied, nil
}

// change is like guarded for a key that nobody else writes.
func (t *trial) change(c etcdClient, revision int64, op clientv3.Op) int64 {
	current, applied, err := t.guarded(c, revision, op)
	t.must(err)
	t.check(applied, "a guard with the current revision holds")
	return current
}

// fill applies op(0) to op(n-1) in transactions of 100, and returns the revision of each.
func (t *trial) fill(n int, op func(i int) clientv3.Op) []int64 { return t.fillBy(100, 3, n, op) }

// fillBy is like fill with so many operations in a transaction, and so many transactions in flight. It retries, because a
// slow disk can make a request time out.
func (t *trial) fillBy(step, workers, n int, op func(i int) clientv3.Op) []int64 {
	revisions := make([]int64, n)
	t.each((n+step-1)/step, workers, func(c etcdClient, batch int) {
		first := batch * step
		ops := make([]clientv3.Op, min(step, n-first))
		for i := range ops {
			ops[i] = op(first + i)
		}
		resp, err := t.try(c, clientv3.OpTxn(nil, ops, nil))
		for retries := 4; err != nil && retries > 0; retries-- {
			t.pause(1000)
			resp, err = t.try(c, clientv3.OpTxn(nil, ops, nil))
		}
		t.must(err)
		for i := range ops {
			revisions[first+i] = resp.Txn().Header.Revision
		}
	})
	return revisions
}

// grant returns a new lease, which the cleanup revokes.
func (t *trial) grant(c etcdClient, ttl time.Duration) (id clientv3.LeaseID) {
	t.must(t.request(func(ctx context.Context) error {
		lease, err := c.Grant(ctx, int64((ttl+time.Second-1)/time.Second))
		if err == nil {
			t.mu.Lock()
			defer t.mu.Unlock()
			id, t.granted = lease.ID, append(t.granted, lease.ID)
		}
		return err
	}))
	return id
}

// revoke ends a lease, unless it has ended already.
func (t *trial) revoke(c etcdClient, id clientv3.LeaseID) {
	err := t.request(func(ctx context.Context) error {
		_, err := c.Revoke(ctx, id)
		return err
	})
	if !errors.Is(err, rpctypes.ErrLeaseNotFound) {
		t.must(err)
	}
}

// watch creates a watch on the stream of w, which lasts until ctx ends.
func (t *trial) watch(ctx context.Context, w clientv3.Watcher, key string, options ...clientv3.OpOption) clientv3.WatchChan {
	defer t.deadline("a new watch").Stop()
	responses := w.Watch(ctx, key, append(options, clientv3.WithCreatedNotify())...)
	first := <-responses
	t.must(first.Err())
	t.check(first.Created, "a watch begins with its confirmation")
	return responses
}

// follow calls f with each event of a watch, in a new goroutine.
func (t *trial) follow(responses clientv3.WatchChan, f func(*clientv3.Event)) {
	t.goroutines.Go(func() {
		var last int64
		for resp := range responses {
			t.must(resp.Err())
			for _, e := range resp.Events {
				t.check(e.Kv.ModRevision >= last, "events arrive in the order of their revisions")
				last = e.Kv.ModRevision
				f(e)
			}
		}
	})
}

// compact discards the history before a revision, if that is allowed. Another client may have done so already.
func (t *trial) compact(c etcdClient, revision int64, options ...clientv3.CompactOption) error {
	if !t.Compact || revision == 0 {
		return nil
	}
	err := t.request(func(ctx context.Context) error {
		_, err := c.Compact(ctx, revision, options...)
		return err
	})
	if errors.Is(err, rpctypes.ErrCompacted) {
		return nil
	}
	return err
}

// compactAll discards all history, and waits until the nodes have removed it.
func (t *trial) compactAll() {
	t.must(t.compact(t.client(0), t.advance(), clientv3.WithCompactPhysical()))
	t.pause(2100) // Sett responds at once, and starts the removal within 2 s
	t.settle()
}
