package main

import (
	"cmp"
	"context"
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
