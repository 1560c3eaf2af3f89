//go:build linux

package soak

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/histories"
)

const (
	httpProbes   figure = "writes and renewals through HTTP that only one site took"
	etcdProbes   figure = "writes and renewals through etcd's API that only one site took"
	failedProbes figure = "writes and renewals that a site did not take"
	movedRetries figure = "increments that were repeated at the other site"
)

// traffic is the load of a pair during one round trip. Its Go client is behind a proxy that follows the writes. All
// other clients keep trying both sites.
type traffic struct {
	*coordination
	pair     *sites
	lease    clientv3.LeaseID // which the probes renew
	writable atomic.Pointer[site]
	written  []string // the keys of acknowledged probes; guarded by mu
}

// startTraffic sets p.load. The caller must stop that even after an error.
func (p *sites) startTraffic(ctx context.Context) (*traffic, error) {
	ctx, l, wg := newLoad(ctx, fmt.Sprint("trip", p.round))
	p.load = l
	c := &coordination{run: p.run, load: l, prefix: loosePrefix + l.prefix, counts: map[figure]int{}, lagging: true}
	t := &traffic{coordination: c, pair: p}
	t.lead(p.source)
	err := p.await(ctx, "a lease", func(ctx context.Context) (err error) {
		t.lease, err = httpLeases{p.source.run}.grant(ctx, time.Hour)
		return err
	})
	if err != nil {
		return nil, err
	}
	c.etcd, err = p.dialEtcd(ctx)
	if err != nil {
		return nil, err
	}
	sett, err := client.New(client.Config{Endpoints: urls(p.source.nodes), HTTPClient: &http.Client{Transport: t}})
	if err != nil {
		return nil, err
	}
	on := histories.Cluster{Nodes: p.voters, Prefix: c.prefix, Pause: crowdPause, Do: t.run.send}
	repeat := func(f func()) {
		wg.Go(func() {
			for on.Next(ctx) {
				f()
			}
		})
	}
	w, viaHTTP := crowd{c, sett}, httpLeases{p.run}
	lock := &mutex{name: c.prefix + "mutex", hold: 2 * time.Second, rest: 100 * time.Millisecond}
	// A disturbed switch outlasts a short tenure, so only this lock has a holder on both sides of it.
	kept := &mutex{name: c.prefix + "kept-mutex", hold: time.Hour, rest: lock.rest}
	var clients atomic.Int64
	for _, s := range []*site{p.source, p.standby} {
		wg.Go(func() { t.probe(ctx, s, httpProbes, t.viaHTTP) })
		wg.Go(func() { t.probe(ctx, s, etcdProbes, t.viaEtcd) })
		seed := p.rng.Uint64()
		wg.Go(func() { l.registers.RegisterWorker(ctx, on, rand.New(rand.NewPCG(seed, 0)), &clients) })
		wg.Go(func() { l.trios.TrioWorker(ctx, on, rand.New(rand.NewPCG(seed, 1)), &clients) })
		repeat(func() { c.relock(ctx, sett, lock) })
		repeat(func() { c.relock(ctx, sett, kept) })
		repeat(func() { c.contend(ctx, contender{httpTenures, viaHTTP, c.lockByHTTP}) })
	}
	repeat(func() { c.keepOld(ctx, viaHTTP) })
	wg.Go(func() { w.countUp(ctx, on, 1) })
	wg.Go(func() { t.countAcross(ctx) })
	w.startQueue(ctx, wg)
	return t, nil
}

// lead makes the proxy choose a site, and the holders of leases prefer it.
func (t *traffic) lead(to *site) {
	t.writable.Store(to)
	for _, n := range t.pair.nodes {
		n.responsive.Store(slices.Contains(to.nodes, n))
	}
}

// RoundTrip is the proxy of the Go client.
func (t *traffic) RoundTrip(req *http.Request) (*http.Response, error) {
	req = req.Clone(req.Context())
	req.URL.Host = t.writable.Load().nodes[rand.IntN(minVoters)].HTTPAddr
	return blackbox.Client().Transport.RoundTrip(req)
}

// countAcross counts up under idempotency keys until ctx ends. After a switch it repeats the last acknowledged step.
func (t *traffic) countAcross(ctx context.Context) {
	for done, last := 0, t.writable.Load(); wait.For(ctx, crowdPause); {
		at, step := t.writable.Load(), done+1
		if at != last {
			step = max(done, 1)
		}
		n, want := at.nodes[rand.IntN(at.voters)], strconv.Itoa(step)
		url := n.URL + "/v1/kv/" + t.prefix + "counter?op=incr&timeout=2s"
		got, err := blackbox.Call(ctx, http.MethodPost, url, "", "Idempotency-Key", t.prefix+want)
		switch {
		case err != nil:
			continue
		case strings.TrimSpace(string(got)) != want:
			t.violate("increment %s of a counter through %s gave %q", want, n.ID, got)
			return
		case step == done:
			t.count(movedRetries)
		}
		done, last = step, at
	}
}

// prober writes a key through a node. For an empty key it renews the lease.
type prober func(ctx context.Context, n *node, key string) error

// probe writes and renews in turn at one site, whatever its role, until ctx ends.
func (t *traffic) probe(ctx context.Context, s *site, f figure, send prober) {
	for i := 0; wait.For(ctx, about(crowdPause)); i++ {
		n, key := s.nodes[rand.IntN(s.voters)], ""
		what := "a renewal"
		if i%2 == 0 {
			key, what = fmt.Sprintf("%sprobe/%s/%x", t.prefix, n.ID, rand.Uint64()), "a write"
		}
		acknowledged := t.pair.referee.send(s)
		request, cancel := context.WithTimeout(ctx, 3*time.Second)
		err := send(request, n, key)
		cancel()
		if err != nil {
			t.count(failedProbes)
			continue
		}
		if err := acknowledged(); err != nil {
			t.violate("%s through %s: %v", what, n.ID, err)
		}
		t.lead(s)
		t.mu.Lock()
		t.counts[f]++
		if key != "" {
			t.written = append(t.written, key)
		}
		t.mu.Unlock()
	}
}

func (t *traffic) viaHTTP(ctx context.Context, n *node, key string) error {
	method, path := http.MethodPut, "/v1/kv/"+key
	if key == "" {
		method, path = http.MethodPost, "/v1/leases/"+hex(t.lease)+"/renew"
	}
	_, err := call(ctx, method, n.URL+path, nil)
	return err
}

// viaEtcd avoids the calls of etcd's client, which wait for a dead node, and retry a renewal without a pause.
func (t *traffic) viaEtcd(ctx context.Context, n *node, key string) error {
	conn := t.etcd[slices.Index(t.pair.nodes, n)].ActiveConnection()
	if key != "" {
		_, err := etcdserverpb.NewKVClient(conn).Put(ctx, &etcdserverpb.PutRequest{Key: []byte(key)})
		return err
	}
	stream, err := etcdserverpb.NewLeaseClient(conn).LeaseKeepAlive(ctx)
	if err != nil {
		return err
	}
	if err := stream.Send(&etcdserverpb.LeaseKeepAliveRequest{ID: int64(t.lease)}); err != nil {
		return err
	}
	got, err := stream.Recv()
	if err == nil && got.TTL <= 0 {
		t.violate("%s says that lease %s of one hour has ended", n.ID, hex(t.lease))
	}
	return err
}

// awaitWrites waits until each kind of client has had a success since this call, unless a rule is broken.
func (t *traffic) awaitWrites(ctx context.Context) error {
	t.mu.Lock()
	before := maps.Clone(t.counts)
	t.mu.Unlock()
	return t.run.await(ctx, "the clients to go on", func(context.Context) error {
		t.mu.Lock()
		defer t.mu.Unlock()
		for _, f := range []figure{httpProbes, etcdProbes, httpTenures, clientTenures, clientIncrements, finishedJobs} {
			if t.counts[f] == before[f] && t.load.wrongResponses() == nil {
				return fmt.Errorf("there are no more %s", f)
			}
		}
		return nil
	})
}

// check checks the stopped traffic, whose keys got lists.
func (t *traffic) check(ctx context.Context, got listing) error {
	delete(t.counts, batchedCalls) // the client sends no batches through a transport of this kind
	for f, n := range t.counts {
		t.run.tally.figures[f] += n
	}
	for _, key := range t.written {
		if !got.keys[key].Exists {
			return fmt.Errorf("the acknowledged write of %s is lost", key)
		}
	}
	t.lead(t.pair.source)
	t.run = t.pair.source.run // the other checks need current reads
	err := errors.Join(fencesRise(t.writes), t.awaitExpiries(ctx))
	for _, check := range t.checks {
		err = errors.Join(err, check(ctx, got))
	}
	return err
}
