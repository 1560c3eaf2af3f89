package main

import (
	"context"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	listPrefix = "list/"
	pageKeys   = 500 // as Kubernetes asks for
	fillKeys   = 10  // of a transaction
)

func listKey(i int) string { return fmt.Sprintf("%s%09d", listPrefix, i) }

// fill puts the keys of list.
func (l load) fill(ctx context.Context) (report, error) {
	began := begin()
	latencies, err := l.each((l.listKeys+fillKeys-1)/fillKeys, func(c *clientv3.Client, i int) error {
		var puts []clientv3.Op
		for k := i * fillKeys; k < min((i+1)*fillKeys, l.listKeys); k++ {
			puts = append(puts, clientv3.OpPut(listKey(k), l.value(k)))
		}
		var err error
		for range 5 { // a slow disk can make a request time out
			if _, err = c.Txn(ctx).Then(puts...).Commit(); err == nil {
				break
			}
		}
		return err
	})
	return newReport(l.listKeys, time.Since(began), latencies), err
}

// list reads all keys in pages at the revision of the first, from the members in turn. The latencies are those of pages.
func (l load) list(ctx context.Context) (report, error) {
	var latencies []time.Duration
	var revision int64
	began := begin()
	for from, n := listPrefix, 0; n < l.listKeys; from = listKey(n-1) + "\x00" {
		asked := time.Now()
		page, err := l.conns[len(latencies)%len(l.conns)].Get(ctx, from,
			clientv3.WithRange(clientv3.GetPrefixRangeEnd(listPrefix)), clientv3.WithLimit(pageKeys), clientv3.WithRev(revision))
		if err != nil {
			return report{}, err
		}
		latencies = append(latencies, time.Since(asked))
		left := l.listKeys - n
		if len(page.Kvs) != min(left, pageKeys) || page.Count != int64(left) {
			return report{}, fmt.Errorf("a page has %d keys and the count %d, but %d keys are left", len(page.Kvs), page.Count, left)
		}
		n += len(page.Kvs)
		if last := page.Kvs[len(page.Kvs)-1]; string(last.Key) != listKey(n-1) || string(last.Value) != l.value(n-1) {
			return report{}, fmt.Errorf("the page that should end with %s ends with another key or value", listKey(n-1))
		}
		if revision == 0 {
			revision = page.Header.Revision
		}
	}
	return newReport(l.listKeys, time.Since(began), latencies), nil
}
