package bench

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// leases measures services that register with a lease each, renew it, and fail together.
func leases(t *trial) {
	ids := make([]clientv3.LeaseID, t.size(20_000))
	granting := t.writes("grant", len(ids), 128, func(c etcdClient, i int) { ids[i] = t.grant(c, 5*time.Minute) })
	if t.wants("renew") {
		renew(t, ids)
	}
	if t.wants("expire") {
		expire(t, len(ids), time.Now().Add(2*granting+4*time.Second))
	}
}

// renew renews each lease twice. It uses the streams of gRPC, because etcd's client chooses the time of a renewal itself.
func renew(t *trial, ids []clientv3.LeaseID) {
	const streams = 30
	ctx, cancel := context.WithCancel(t.ctx)
	defer cancel()
	var renewed atomic.Int64
	n, began := 2*len(ids), time.Now()
	for first := range min(streams, n) {
		t.goroutines.Go(func() {
			stream, err := etcdserverpb.NewLeaseClient(t.client(first).ActiveConnection()).LeaseKeepAlive(ctx)
			t.must(err)
			t.goroutines.Go(func() {
				for i := first; i < n; i += streams {
					_ = stream.Send(&etcdserverpb.LeaseKeepAliveRequest{ID: int64(ids[i%len(ids)])}) // Recv returns the cause
				}
			})
			for i := first; i < n; i += streams {
				resp, err := stream.Recv()
				t.must(err)
				t.check(resp.TTL > 0, "a lease lasts for its time to live")
				renewed.Add(1)
			}
		})
	}
	t.await("the renewal of a lease", renewed.Load, n)
	t.report("renew", rate(n, time.Since(began)))
}

// expire creates n leases with a key each, which end in the second after due. It measures for 15 s at most.
func expire(t *trial, n int, due time.Time) {
	services := t.Prefix + "services/"
	var ended atomic.Int64
	t.follow(t.watch(t.ctx, t.client(0), services, clientv3.WithPrefix(), clientv3.WithFilterPut()), func(*clientv3.Event) {
		t.check(time.Until(due) < time.Second, "a lease lasts for its time to live")
		ended.Add(1)
	})
	ids := make([]clientv3.LeaseID, n)
	t.each(n, 128, func(c etcdClient, i int) { ids[i] = t.grant(c, max(time.Second, time.Until(due))) })
	t.fill(n, func(i int) clientv3.Op {
		return putOp(fmt.Sprintf("%sapp-%03d/%x", services, i%namespaces, ids[i]), 200, clientv3.WithLease(ids[i]))
	})
	if time.Until(due) < 0 {
		t.note = "too low, because the grants slowed down"
	}
	t.sleep(time.Until(due))
	for ended.Load() == 0 || ended.Load() < int64(n) && time.Since(due) < 15*time.Second {
		t.await("the end of a lease", ended.Load, min(n, int(ended.Load())+1))
	}
	t.report("expire", rate(int(ended.Load()), time.Since(due)))
}
