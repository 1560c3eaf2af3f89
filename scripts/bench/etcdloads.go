package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/internal/cli/bench"
)

// etcdClients are clients for the loads that `sett bench` lacks: watches, lists and leases.
type etcdClients []*clientv3.Client

// dialEtcdClients returns manyClients clients. Each has one connection, and they take the nodes in turn.
func dialEtcdClients(c *cluster) (clients etcdClients, err error) {
	for i := range manyClients {
		t := c.target(bench.Etcd)
		t.Endpoints = t.Endpoints[i%len(t.Endpoints):][:1]
		client, err := bench.DialEtcd(t)
		if err != nil {
			clients.close()
			return nil, err
		}
		clients = append(clients, client)
	}
	return clients, nil
}

func (clients etcdClients) close() {
	for _, c := range clients {
		_ = c.Close() // the load has ended
	}
}

// each shares n requests among the clients, and returns their latencies. A client stops at its first error.
func (clients etcdClients) each(n int, do func(c *clientv3.Client, i int) error) ([]time.Duration, error) {
	latencies, errs := make([]time.Duration, n), make([]error, len(clients))
	var wg sync.WaitGroup
	for first, c := range clients {
		wg.Go(func() {
			for i := first; i < n && errs[first] == nil; i += len(clients) {
				began := time.Now()
				errs[first] = do(c, i)
				latencies[i] = time.Since(began)
			}
		})
	}
	wg.Wait()
	return latencies, cmp.Or(errs...)
}

// etcdRound is one round of a load. It calls begin after its preparations, and returns the number of its operations.
type etcdRound func(ctx context.Context, clients etcdClients, begin func()) (count int, latencies []time.Duration, err error)

// compareRounds runs round on both clusters in turn, with new clients each time.
func (c *comparison) compareRounds(ctx context.Context, p pair, title string, round etcdRound) error {
	all, err := alternate(ctx, title, c.rounds, mapped(p[:], func(cl *cluster) side {
		return side{cl.name, func(ctx context.Context) (sample, error) {
			clients, err := dialEtcdClients(cl)
			if err != nil {
				return sample{}, err
			}
			defer clients.close()
			ctx, cancel := context.WithTimeout(ctx, 2*time.Minute) // a lost event must not block forever
			defer cancel()
			if _, err := clients.each(len(clients), func(c *clientv3.Client, _ int) error { _, err := c.Get(ctx, "connect"); return err }); err != nil {
				return sample{}, err
			}
			return cl.observe(ctx, func(begin func()) (bench.Stats, error) {
				var began time.Time
				count, took, err := round(ctx, clients, func() { begin(); began = time.Now() })
				if err != nil {
					return bench.Stats{}, err
				}
				s := bench.Stats{Count: int64(count), PerSecond: float64(count) / time.Since(began).Seconds()}
				s.P50, s.P99, s.P999 = quantile(took, 0.5), quantile(took, 0.99), quantile(took, 0.999)
				return s, nil
			})
		}}
	}))
	if err == nil {
		c.table = append(c.table, newVerdict("etcd's Go client: "+title, throughput, goal{}, all[0], all[1]))
	}
	return err
}

// putRetrying sends op up to five times, because a slow disk can make a request time out.
func putRetrying(ctx context.Context, c *clientv3.Client, op clientv3.Op) error {
	for attempt := 1; ; attempt++ {
		if _, err := c.Do(ctx, op); err == nil || attempt == 5 || !sleep.For(ctx, time.Second) {
			return err
		}
	}
}

// seededValue returns random letters, which differ for each seed.
func seededValue(seed, size int) string {
	return string(bench.Letters(rand.New(rand.NewPCG(uint64(seed), 1)), size))
}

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

// watchLoad has one stream of watches to each node.
type watchLoad struct {
	nodes, watchers int
	// keys is the number of different keys of a stream, and events the number that each watch gets.
	keys, events, valueBytes int
}

// measureWatches compares the creation of watches, and their events.
func (c *comparison) measureWatches(ctx context.Context, p pair) error {
	own := watchLoad{nodes: 3, watchers: c.watchers, keys: c.watchers, events: 4, valueBytes: c.valueBytes}
	same := own
	same.keys, same.events = 1, 128
	return errors.Join(
		c.compareRounds(ctx, p, "new watches", own.create),
		c.compareRounds(ctx, p, "events, a key for each watch", own.deliver),
		c.compareRounds(ctx, p, "events, one key for all", same.deliver))
}

func (l watchLoad) key(node, i int) string { return fmt.Sprintf("watch/%d/%09d", node, i%l.keys) }

// watch creates the watches of one stream to a node. etcd's client waits for each before it asks for the next.
func (l watchLoad) watch(ctx context.Context, clients etcdClients, node int) ([]clientv3.WatchChan, error) {
	watches := make([]clientv3.WatchChan, l.watchers)
	for i := range watches {
		watches[i] = clients[node].Watch(ctx, l.key(node, i), clientv3.WithCreatedNotify())
		if r := <-watches[i]; !r.Created || r.Canceled {
			return nil, errors.Join(fmt.Errorf("watch %d was not created", i), r.Err())
		}
	}
	return watches, nil
}

// create fills one stream to each node in turn. The latencies are those of whole streams.
func (l watchLoad) create(ctx context.Context, clients etcdClients, begin func()) (count int, latencies []time.Duration, err error) {
	begin()
	for node := range l.nodes {
		asked := time.Now()
		if _, err := l.watch(ctx, clients, node); err != nil {
			return 0, nil, err
		}
		latencies = append(latencies, time.Since(asked))
	}
	return l.nodes * l.watchers, latencies, nil
}

// deliver puts the watched keys of each node's stream in turn, and waits for all events. The latencies are those of the puts.
func (l watchLoad) deliver(ctx context.Context, clients etcdClients, begin func()) (count int, latencies []time.Duration, err error) {
	streams := make([][]clientv3.WatchChan, l.nodes)
	for node := range streams {
		if streams[node], err = l.watch(ctx, clients, node); err != nil {
			return 0, nil, err
		}
	}
	begin()
	for node, watches := range streams {
		took, err := clients.each(l.keys*l.events, func(c *clientv3.Client, i int) error {
			_, err := c.Put(ctx, l.key(node, i), seededValue(i, l.valueBytes))
			return err
		})
		if err != nil {
			return 0, nil, err
		}
		latencies = append(latencies, took...)
		for _, w := range watches { // the client has buffered what came meanwhile
			for got := 0; got != l.events; {
				r, open := <-w
				if got += len(r.Events); !open || r.Canceled || got > l.events {
					return 0, nil, errors.Join(fmt.Errorf("a watch got %d events instead of %d", got, l.events), r.Err())
				}
			}
		}
	}
	return l.nodes * l.watchers * l.events, latencies, nil
}
