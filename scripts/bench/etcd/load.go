package main

import (
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

type load struct {
	endpoints  []string
	op         string
	clients    int
	duration   time.Duration
	valueBytes int
	keys       int
	listKeys   int
	watchers   int
	leases     int
	leaseTTL   time.Duration

	conns []*clientv3.Client // of each client, to one member
}

// report is the output of `etcd load`. ../etcd.go parses it.
type report struct {
	PerSecond float64       `json:"per_second"`
	P50       time.Duration `json:"p50_ns"`
	P99       time.Duration `json:"p99_ns"`
	Errors    int           `json:"errors"`
	Count     int           `json:"count"`
}

// newReport describes count operations. It sorts latencies, which must not be empty.
func newReport(count int, took time.Duration, latencies []time.Duration) report {
	slices.Sort(latencies)
	n := len(latencies)
	return report{Count: count, PerSecond: float64(count) / took.Seconds(), P50: latencies[n/2], P99: latencies[n*99/100]}
}

// begin tells the parent process that the preparations are over.
func begin() time.Time {
	fmt.Println()
	return time.Now()
}

func runLoad(ctx context.Context, args []string) error {
	var l load
	flags := flag.NewFlagSet("load", flag.ContinueOnError)
	endpoints := flags.String("endpoints", "", "addresses of all members, comma separated")
	flags.StringVar(&l.op, "op", "put", "put, get, fill, list, watch, events, fanout or leases")
	flags.IntVar(&l.clients, "clients", 1, "how many clients at once")
	flags.DurationVar(&l.duration, "duration", 5*time.Second, "how long")
	flags.IntVar(&l.valueBytes, "value-size", 256, "bytes of a value")
	flags.IntVar(&l.keys, "keys", 10_000, "keys to choose from")
	flags.IntVar(&l.listKeys, "list-keys", 150_000, "keys of fill and list")
	flags.IntVar(&l.watchers, "watchers", 1000, "watches on a stream")
	flags.IntVar(&l.leases, "leases", 100_000, "number of leases")
	flags.DurationVar(&l.leaseTTL, "lease-ttl", 30*time.Second, "their time to live")
	if err := flags.Parse(args); err != nil {
		return err
	}
	l.endpoints = strings.Split(*endpoints, ",")
	run, ok := map[string]func(load, context.Context) (report, error){
		"put": load.run, "get": load.run, "fill": load.fill, "list": load.list,
		"watch": load.createWatches, "events": load.events, "fanout": load.events, "leases": load.renewLeases,
	}[l.op]
	if !ok {
		return fmt.Errorf("unknown -op %q", l.op)
	}
	for i := range max(l.clients, len(l.endpoints)) {
		c, err := connect(ctx, l.endpoints[i%len(l.endpoints)])
		if err != nil {
			return err
		}
		l.conns = append(l.conns, c)
	}
	r, err := run(l, ctx)
	if err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(r)
}

// run lets all clients put or get for the duration.
func (l load) run(ctx context.Context) (report, error) {
	conns := l.conns[:l.clients]
	latencies := make([][]time.Duration, l.clients)
	errs := make([]int, l.clients)
	var wg sync.WaitGroup
	began := begin()
	end := began.Add(l.duration)
	for i, c := range conns {
		wg.Go(func() { latencies[i], errs[i] = l.client(ctx, c, work{number: i, end: end}) })
	}
	wg.Wait()
	took := time.Since(began)
	all, failed := slices.Concat(latencies...), 0
	for _, n := range errs {
		failed += n
	}
	if len(all) == 0 {
		return report{}, fmt.Errorf("no request succeeded, %d failed", failed)
	}
	r := newReport(len(all), took, all)
	r.Errors = failed
	return r, nil
}

// each shares n requests among the clients, and returns their latencies. A client stops at its first error.
func (l load) each(n int, do func(c *clientv3.Client, i int) error) ([]time.Duration, error) {
	latencies, errs := make([]time.Duration, n), make([]error, len(l.conns))
	var wg sync.WaitGroup
	for first, c := range l.conns {
		wg.Go(func() {
			for i := first; i < n && errs[first] == nil; i += len(l.conns) {
				began := time.Now()
				errs[first] = do(c, i)
				latencies[i] = time.Since(began)
			}
		})
	}
	wg.Wait()
	return latencies, cmp.Or(errs...)
}

// value returns random letters, which differ for each seed.
func (l load) value(seed int) string {
	rng, value := rand.New(rand.NewPCG(uint64(seed), 1)), make([]byte, l.valueBytes)
	for i := range value {
		value[i] = byte('a' + rng.IntN(26))
	}
	return string(value)
}

// connect returns a client once the cluster has a leader. Its connections end with the process.
func connect(ctx context.Context, endpoints ...string) (*clientv3.Client, error) {
	c, err := clientv3.New(clientv3.Config{Endpoints: endpoints, DialTimeout: 10 * time.Second, Logger: zap.NewNop()})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for {
		_, err := c.Get(ctx, "bench")
		if err == nil {
			return c, nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil, fmt.Errorf("%s does not respond: %w", endpoints[0], err)
		}
	}
}

// work is the part of one client.
type work struct {
	number int
	end    time.Time // no request begins after it
}

// client sends one request after another.
func (l load) client(ctx context.Context, c *clientv3.Client, w work) (latencies []time.Duration, errs int) {
	rng := rand.New(rand.NewPCG(uint64(w.number), 1))
	value := make([]byte, l.valueBytes)
	for ctx.Err() == nil && time.Now().Before(w.end) {
		for i := range value {
			value[i] = byte('a' + rng.IntN(26))
		}
		key := fmt.Sprintf("bench/%09d", rng.IntN(l.keys))
		began := time.Now()
		var err error
		if l.op == "put" {
			_, err = c.Put(ctx, key, string(value))
		} else {
			_, err = c.Get(ctx, key) // linearizable by default
		}
		took := time.Since(began)
		switch {
		case ctx.Err() != nil:
			// The request was interrupted by Ctrl-C.
		case err != nil:
			errs++
		default:
			latencies = append(latencies, took)
		}
	}
	return latencies, errs
}
