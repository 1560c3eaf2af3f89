package bench

import (
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// hot measures one key with many versions among ten that never change, as the record of a leader election is.
func hot(t *trial) {
	const neighbours, readers, valueBytes = 10, 16, 100
	prefix := t.Prefix + "leaders/"
	key := prefix + "4-busy"
	t.fill(neighbours, func(i int) clientv3.Op { return putOp(fmt.Sprint(prefix, i), valueBytes) })
	revisions := make([]int64, t.size(100_000))
	t.writes("put", len(revisions), 256, func(c etcdClient, i int) { revisions[i] = t.put(c, key, valueBytes) })
	past := func(i int) int64 { return revisions[stride(i, len(revisions))] }
	t.repeat("get", readers, func(c etcdClient, _ int) {
		found := t.get(c, key).Kvs
		t.check(len(found) == 1 && found[0].Version == int64(len(revisions)), "a key has a version for each put")
	})
	t.repeat("get-past", readers, func(c etcdClient, i int) {
		found := t.get(c, key, clientv3.WithRev(past(i))).Kvs
		t.check(len(found) == 1 && found[0].ModRevision == past(i), "a get at a revision returns the version of that revision")
	})
	listAt := func(c etcdClient, revision int64) {
		t.expect("the number of keys", len(t.get(c, prefix, clientv3.WithPrefix(), clientv3.WithRev(revision)).Kvs), neighbours+1)
	}
	t.repeat("list", readers, func(c etcdClient, _ int) { listAt(c, 0) })
	t.repeat("list-past", readers, func(c etcdClient, i int) { listAt(c, past(i)) })
	if t.wants("list-compacted") {
		t.compactAll()
		previous := t.put(t.client(0), key, valueBytes) - 1
		t.repeat("list-compacted", readers, func(c etcdClient, _ int) { listAt(c, previous) })
	}
}
