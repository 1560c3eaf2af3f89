package bench

import (
	"cmp"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// pageKeys is the size of the pages that kube-apiserver asks for.
const pageKeys = 500

// list measures lists and counts of pods that were written in random order, beside 100 writes a second.
func list(t *trial) {
	perNamespace := t.size(50)
	n := perNamespace * namespaces
	t.fill(n, t.pod)
	t.fill(n/2, func(i int) clientv3.Op { return t.pod(2 * i) })
	t.settle()
	filled := t.revision()
	var written atomic.Int64
	t.goroutines.Go(func() {
		const burst = 10
		for began, first := time.Now(), 0; ; first += burst {
			t.sleep(time.Until(dueAt(began, first, 100)))
			t.each(burst, burst, func(c etcdClient, i int) { t.do(c, t.pod(stride(first+i, n))) })
			written.Add(burst)
		}
	})
	t.await("the first writes", written.Load, t.few(200))

	pods := t.registry("pods")
	toEnd := clientv3.WithRange(clientv3.GetPrefixRangeEnd(pods))
	// read checks that the pods from a key on have that count, and that the response has so many of them.
	read := func(c etcdClient, from string, count, keys int, options ...clientv3.OpOption) *clientv3.GetResponse {
		page := t.get(c, from, append([]clientv3.OpOption{toEnd}, options...)...)
		t.expect("the count of pods", int(page.Count), count)
		t.expect("the number of pods in a response", len(page.Kvs), keys)
		return page
	}
	onePage, onePod := clientv3.WithLimit(pageKeys), clientv3.WithLimit(1)
	t.repeat("pages", 1, func(c etcdClient, _ int) {
		var revision int64
		for from, left := pods, n; left > 0; left -= pageKeys {
			page := read(c, from, left, min(left, pageKeys), onePage, clientv3.WithRev(revision))
			from, revision = keyAfter(page), cmp.Or(revision, page.Header.Revision)
		}
	})
	t.repeat("namespace", 2, func(c etcdClient, i int) {
		namespace := t.namespace("pods", i)
		read(c, namespace, perNamespace, min(perNamespace, pageKeys), onePage, clientv3.WithRange(clientv3.GetPrefixRangeEnd(namespace)))
	})
	t.repeat("keys", 2, func(c etcdClient, _ int) { read(c, pods, n, n, clientv3.WithKeysOnly()) })
	t.repeat("count", 2, func(c etcdClient, _ int) { read(c, pods, n, 0, clientv3.WithCountOnly()) })
	t.repeat("first", 2, func(c etcdClient, _ int) { read(c, pods, n, 1, onePod) })
	// The revision changes with each request, so that a cache of the last count does not help.
	past := t.revision() - filled + 1
	t.repeat("first-past", 2, func(c etcdClient, i int) { read(c, pods, n, 1, onePod, clientv3.WithRev(filled+int64(i)%past)) })
	t.repeat("first-from", 2, func(c etcdClient, _ int) { read(c, t.namespace("pods", 1), n-perNamespace, 1, onePod) })
}
