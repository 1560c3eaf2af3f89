package bench

import (
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// churn measures objects that are created and deleted, and reads among the deleted ones.
func churn(t *trial) {
	if t.wants("job", "list", "list-past", "list-compacted") {
		churnJobs(t)
	}
	if t.wants("event", "revoke") {
		churnEvents(t)
	}
	if t.wants("queue") {
		churnQueues(t)
	}
}

func churnJobs(t *trial) {
	live, measured := t.few(500), t.few(3000)
	job := func(i int) clientv3.Op { return putOp(t.key("jobs", i), 1<<10) }
	t.fill(live, job)
	for first, end := live+measured, live+t.size(20_000); first < end; first += 1000 {
		n := min(1000, end-first)
		t.fill(n, func(i int) clientv3.Op { return job(first + i) })
		t.fill(n, func(i int) clientv3.Op { return clientv3.OpDelete(t.key("jobs", first+i)) })
	}
	t.settle()
	t.writes("job", measured, controllers, func(c etcdClient, i int) {
		created := t.change(c, 0, job(live+i))
		t.change(c, created, clientv3.OpDelete(t.key("jobs", live+i)))
	})
	listAt := func(revision int64) func(etcdClient, int) {
		return func(c etcdClient, _ int) {
			t.expect("the number of jobs", len(t.get(c, t.registry("jobs"), clientv3.WithPrefix(), clientv3.WithRev(revision)).Kvs), live)
		}
	}
	t.repeat("list", 2, listAt(0))
	t.repeat("list-past", 2, listAt(t.advance()-1))
	if t.wants("list-compacted") {
		t.compactAll()
		t.repeat("list-compacted", 2, listAt(0))
	}
}

// churnEvents attaches a thousand events to each lease, as kube-apiserver does.
func churnEvents(t *trial) {
	var ids [8]clientv3.LeaseID
	for i := range ids {
		ids[i] = t.grant(t.client(0), time.Hour)
	}
	share := t.few(1000)
	n := share * len(ids)
	t.writes("event", n, controllers, func(c etcdClient, i int) {
		t.change(c, 0, putOp(t.key("events", i), 700, clientv3.WithLease(ids[i/share])))
	})
	began := time.Now()
	for _, id := range ids {
		t.revoke(t.client(0), id)
	}
	took := time.Since(began)
	left := t.get(t.client(0), t.registry("events"), clientv3.WithPrefix(), clientv3.WithCountOnly()).Count
	t.expect("the number of events without a lease", int(left), 0)
	t.report("revoke", rate(n, took))
	t.settle()
}

// churnQueues gives each of six clients a queue whose length stays the same.
func churnQueues(t *trial) {
	const queues = 6
	length, turns := t.few(1000), t.few(200)
	queue := func(q int) string { return fmt.Sprintf("%squeue/%d/", t.Prefix, q) }
	entry := func(q, i int) string { return fmt.Sprintf("%s%012d", queue(q), i) }
	t.fill(queues*length, func(i int) clientv3.Op { return putOp(entry(i/length, i%length), 200) })
	began := time.Now()
	t.each(queues, queues, func(c etcdClient, q int) {
		for i := range turns {
			t.put(c, entry(q, length+i), 200)
			head := t.get(c, queue(q), clientv3.WithFirstKey()...).Kvs
			t.check(len(head) == 1 && string(head[0].Key) == entry(q, i), "a queue begins with its oldest entry")
			t.change(c, head[0].ModRevision, clientv3.OpDelete(entry(q, i)))
		}
	})
	t.report("queue", rate(queues*turns, time.Since(began)))
}
