//go:build linux

package soak

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/settkv/sett/internal/wait"
)

const (
	leaseTTL = 2 * time.Second
	// oldLeaseTTL outlasts most outages, so that the lease still has a promise when a new leader takes over.
	oldLeaseTTL = 15 * time.Second
	// leaseKeys is the number of keys of a lease that holds no lock.
	leaseKeys = 3
)

// leaseAPI sends the requests of a lease's holder. Each call is one request to a random voter.
type leaseAPI interface {
	grant(ctx context.Context, ttl time.Duration) (clientv3.LeaseID, error)
	// renew returns rpctypes.ErrLeaseNotFound if the lease has ended.
	renew(ctx context.Context, id clientv3.LeaseID) (figure, error)
	revoke(ctx context.Context, id clientv3.LeaseID) error
	// putIfHeld writes key if the claim still exists.
	putIfHeld(ctx context.Context, held claim, key string) (written bool, revision int64, err error)
}

func hex(id clientv3.LeaseID) string { return fmt.Sprintf("%016x", int64(id)) }

type httpLeases struct{ *run }

func (h httpLeases) grant(ctx context.Context, ttl time.Duration) (clientv3.LeaseID, error) {
	got, err := h.ask(ctx, http.MethodPost, "/v1/leases", fmt.Sprintf(`{"ttl":"%v"}`, ttl))
	id, bad := strconv.ParseInt(got.ID, 16, 64)
	return clientv3.LeaseID(id), errors.Join(err, bad)
}

func (h httpLeases) renew(ctx context.Context, id clientv3.LeaseID) (figure, error) {
	got, err := h.ask(ctx, http.MethodPost, "/v1/leases/"+hex(id)+"/renew", "")
	if got.Reason == "no-lease" {
		err = rpctypes.ErrLeaseNotFound
	}
	return httpRenewals, err
}

func (h httpLeases) revoke(ctx context.Context, id clientv3.LeaseID) error {
	_, err := h.ask(ctx, http.MethodDelete, "/v1/leases/"+hex(id), "")
	return err
}

func (h httpLeases) putIfHeld(ctx context.Context, held claim, key string) (bool, int64, error) {
	got, err := h.ask(ctx, http.MethodPost, "/v1/txn", fmt.Sprintf(`{"if":[{"key":%q,"fence":%d}],"then":[{"put":{"key":%q,"value":%[1]q}}]}`, held.key, held.fence, key))
	return got.Succeeded, got.Revision, err
}

type etcdLeases struct{ *coordination }

func (e etcdLeases) grant(ctx context.Context, ttl time.Duration) (clientv3.LeaseID, error) {
	got, err := e.client().Grant(ctx, int64(ttl/time.Second))
	if err != nil {
		return 0, err
	}
	return got.ID, nil
}

func (e etcdLeases) renew(ctx context.Context, id clientv3.LeaseID) (figure, error) {
	_, err := e.client().KeepAliveOnce(ctx, id)
	return etcdRenewals, err
}

func (e etcdLeases) revoke(ctx context.Context, id clientv3.LeaseID) error {
	_, err := e.client().Revoke(ctx, id)
	return err
}

func (e etcdLeases) putIfHeld(ctx context.Context, held claim, key string) (bool, int64, error) {
	got, err := e.client().Txn(ctx).If(clientv3.Compare(clientv3.CreateRevision(held.key), "=", held.fence)).Then(clientv3.OpPut(key, held.key)).Commit()
	if err != nil {
		return false, 0, err
	}
	return got.Succeeded, got.Header.Revision, nil
}

// lease is a holder's knowledge of its lease.
//
// An acknowledged grant or renewal promises the ttl from the moment it was sent. A response that shows the end proves that
// the lease had ended when the response arrived. A stall can only move these two moments in the cluster's favor.
type lease struct {
	id      clientv3.LeaseID
	ttl     time.Duration
	violate func(format string, args ...any)
	// silence ends the renewals, and waits for the one in flight.
	silence func()

	mu              sync.Mutex
	promised, ended time.Time
	evidence        string // of the end; empty while there is none
}

// renewed records an acknowledged grant or renewal.
func (l *lease) renewed(sent time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.promised = sent.Add(l.ttl)
	l.checkLocked()
}

// foundEnded records a response that shows the end of the lease.
func (l *lease) foundEnded(arrived time.Time, evidence string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.evidence == "" {
		l.ended, l.evidence = arrived, evidence
		l.checkLocked()
	}
}

func (l *lease) checkLocked() {
	if l.evidence != "" && l.ended.Before(l.promised) {
		l.violate("lease %s ended at least %v early: %s", hex(l.id), l.promised.Sub(l.ended), l.evidence)
	}
}

// grant returns a new lease, or nil after a failure.
func (c *coordination) grant(ctx context.Context, api leaseAPI, ttl time.Duration) *lease {
	ctx, cancel := brief(ctx)
	defer cancel()
	sent := time.Now()
	id, err := api.grant(ctx, ttl)
	if err != nil {
		return nil
	}
	return &lease{id: id, ttl: ttl, violate: c.violate, promised: sent.Add(ttl)}
}

// renew sends one renewal. It reports false if the lease has ended.
func (c *coordination) renew(ctx context.Context, api leaseAPI, l *lease) bool {
	ctx, cancel := brief(ctx)
	defer cancel()
	sent := time.Now()
	if f, err := api.renew(ctx, l.id); err == nil {
		l.renewed(sent)
		c.count(f)
	} else if errors.Is(err, rpctypes.ErrLeaseNotFound) {
		l.foundEnded(time.Now(), "a renewal did not find it")
		return false
	}
	return true
}

// session returns a new short lease, or nil after a failure. The lease is renewed until ctx ends or it is silenced.
func (c *coordination) session(ctx context.Context, api leaseAPI) *lease {
	l := c.grant(ctx, api, leaseTTL)
	if l == nil {
		return nil
	}
	ctx, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	l.silence = func() { stop(); wg.Wait() }
	wg.Go(func() {
		for wait.For(ctx, leaseTTL/4) {
			c.renew(ctx, api, l)
		}
	})
	return l
}

// keepOld renews the lease that passes from load to load, and replaces it when it has ended.
func (c *coordination) keepOld(ctx context.Context, api leaseAPI) {
	if l := c.run.oldLease; l != nil {
		l.violate = c.violate
		if c.renew(ctx, api, l) {
			wait.For(ctx, leaseTTL)
			return
		}
	}
	c.run.oldLease = c.grant(ctx, api, oldLeaseTTL)
}

// abandon leaves a lease to expire.
func (c *coordination) abandon(l *lease) {
	l.silence()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.abandoned = append(c.abandoned, hex(l.id))
}

// list reads the keys under prefix linearizably, in the order of their creation.
func (c *coordination) list(ctx context.Context, prefix string) (*clientv3.GetResponse, error) {
	ctx, cancel := brief(ctx)
	defer cancel()
	return c.client().Get(ctx, prefix, clientv3.WithPrefix(), clientv3.WithSort(clientv3.SortByCreateRevision, clientv3.SortAscend))
}

// keep gives a new lease some keys, renews it for the time life, and reads the keys until they are deleted.
func (c *coordination) keep(ctx context.Context, api leaseAPI, life time.Duration) {
	l := c.session(ctx, api)
	if l == nil {
		return
	}
	defer l.silence()
	prefix, end := c.prefix+"leased/"+hex(l.id)+"/", time.Now().Add(life)
	var puts []clientv3.Op
	for i := range leaseKeys {
		puts = append(puts, clientv3.OpPut(prefix+strconv.Itoa(i), "", clientv3.WithLease(l.id)))
	}
	request, cancel := brief(ctx)
	defer cancel()
	put, err := c.client().Txn(request).Then(puts...).Commit()
	if err != nil {
		return
	}
	abandon := sync.OnceFunc(func() { c.abandon(l) })
	for alive := put.Header.Revision; wait.For(ctx, 250*time.Millisecond); {
		if time.Now().After(end) {
			abandon()
		}
		switch got, err := c.list(ctx, prefix); {
		case err != nil:
		case len(got.Kvs) == leaseKeys:
			alive = got.Header.Revision
		default:
			l.foundEnded(time.Now(), "its keys were deleted")
			c.checkDeletion(ctx, prefix, alive)
			return
		}
	}
}

// checkDeletion checks that the keys under prefix, which existed at the revision alive, were deleted in one revision. A watch
// sends the events of a revision together.
func (c *coordination) checkDeletion(ctx context.Context, prefix string, alive int64) {
	ctx, cancel := brief(ctx)
	defer cancel()
	switch events := (<-c.client().Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(alive+1))).Events; {
	case len(events) == 0: // the watch has failed
	case len(events) != leaseKeys || events[0].Kv.ModRevision != events[leaseKeys-1].Kv.ModRevision:
		c.violate("the %d keys under %s were not deleted in one revision: %v", leaseKeys, prefix, events)
	default:
		c.count(expiries)
	}
}

// awaitExpiries checks that the abandoned leases end, and those that were left at the last check. The cluster must be whole.
// The leases that were in use when the load stopped are left to the next check, which then does not have to wait.
func (c *coordination) awaitExpiries(ctx context.Context) error {
	r := c.run
	due := slices.Concat(r.leftLeases, c.abandoned)
	ctx, cancel := r.clock.within(ctx, leaseTTL+r.serveWithin)
	defer cancel()
	return retry(ctx, "the abandoned leases to end", func(ctx context.Context) error {
		got, err := r.ask(ctx, http.MethodGet, "/v1/leases?timeout=2s", "")
		r.leftLeases = nil
		for _, l := range got.Leases {
			if slices.Contains(due, l.ID) {
				return fmt.Errorf("lease %s still exists", l.ID)
			} else if l.TTL == leaseTTL.String() {
				r.leftLeases = append(r.leftLeases, l.ID)
			}
		}
		return err
	})
}
