package main

import (
	"cmp"
	"context"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	listPrefix     = "list/"
	listValueBytes = 2 << 10
	pageKeys       = 500 // as Kubernetes asks for
	fillKeys       = 10  // of a transaction
)

func listKey(i int) string { return fmt.Sprintf("%s%09d", listPrefix, i) }

// measureList compares paged lists of many keys.
func (c *comparison) measureList(ctx context.Context, p pair) error {
	for _, cl := range p {
		if err := c.fillList(ctx, cl); err != nil {
			return err
		}
	}
	return c.compareRounds(ctx, p, "keys of a paged list", c.list)
}

func (o options) fillList(ctx context.Context, c *cluster) error {
	clients, err := dialEtcdClients(c)
	if err != nil {
		return err
	}
	defer clients.close()
	_, err = clients.each((o.listKeys+fillKeys-1)/fillKeys, func(c *clientv3.Client, i int) error {
		var puts []clientv3.Op
		for k := i * fillKeys; k < min((i+1)*fillKeys, o.listKeys); k++ {
			puts = append(puts, clientv3.OpPut(listKey(k), seededValue(k, listValueBytes)))
		}
		return putRetrying(ctx, c, clientv3.OpTxn(nil, puts, nil))
	})
	return err
}

// list reads all keys in pages at the revision of the first, from the nodes in turn. The latencies are those of pages.
func (o options) list(ctx context.Context, clients etcdClients, begin func()) (n int, latencies []time.Duration, err error) {
	var revision int64
	begin()
	for from := listPrefix; n < o.listKeys; from = listKey(n-1) + "\x00" {
		asked := time.Now()
		page, err := clients[len(latencies)%3].Get(ctx, from,
			clientv3.WithRange(clientv3.GetPrefixRangeEnd(listPrefix)), clientv3.WithLimit(pageKeys), clientv3.WithRev(revision))
		if err != nil {
			return 0, nil, err
		}
		latencies = append(latencies, time.Since(asked))
		left := o.listKeys - n
		if len(page.Kvs) != min(left, pageKeys) || page.Count != int64(left) {
			return 0, nil, fmt.Errorf("a page has %d keys and the count %d, but %d keys are left", len(page.Kvs), page.Count, left)
		}
		n += len(page.Kvs)
		if last := page.Kvs[len(page.Kvs)-1]; string(last.Key) != listKey(n-1) || string(last.Value) != seededValue(n-1, listValueBytes) {
			return 0, nil, fmt.Errorf("the page that should end with %s ends with another key or value", listKey(n-1))
		}
		revision = cmp.Or(revision, page.Header.Revision)
	}
	return n, latencies, nil
}
