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

	"github.com/settkv/sett/internal/sleep"
)

const (
	leaseTTL = 2 * time.Second
	// leaseKeys is the number of keys of a lease that holds no lock.
	leaseKeys = 3
)

// leaseAPI sends the requests of a lease's holder. Each call is one request to a random voter.
type leaseAPI interface {
	grant(ctx context.Context) (clientv3.LeaseID, error)
	// renew returns rpctypes.ErrLeaseNotFound if the lease has ended.
	renew(ctx context.Context, id clientv3.LeaseID) (figure, error)
	revoke(ctx context.Context, id clientv3.LeaseID) error
	// putIfHeld writes key if the claim still exists.
	putIfHeld(ctx context.Context, held claim, key string) (written bool, revision int64, err error)
}

func hex(id clientv3.LeaseID) string { return fmt.Sprintf("%016x", int64(id)) }

type httpLeases struct{ *run }

func (h httpLeases) grant(ctx context.Context) (clientv3.LeaseID, error) {
	got, err := h.ask(ctx, http.MethodPost, "/v1/leases", fmt.Sprintf(`{"ttl":"%v"}`, leaseTTL))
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

type etcdLeases struct{ etcdClients }

func (e etcdLeases) grant(ctx context.Context) (clientv3.LeaseID, error) {
	got, err := e.pick().Grant(ctx, int64(leaseTTL/time.Second))
	if err != nil {
		return 0, err
	}
	return got.ID, nil
}

func (e etcdLeases) renew(ctx context.Context, id clientv3.LeaseID) (figure, error) {
	_, err := e.pick().KeepAliveOnce(ctx, id)
	return etcdRenewals, err
}

func (e etcdLeases) revoke(ctx context.Context, id clientv3.LeaseID) error {
	_, err := e.pick().Revoke(ctx, id)
	return err
}

func (e etcdLeases) putIfHeld(ctx context.Context, held claim, key string) (bool, int64, error) {
	got, err := e.pick().Txn(ctx).If(clientv3.Compare(clientv3.CreateRevision(held.key), "=", held.fence)).Then(clientv3.OpPut(key, held.key)).Commit()
	if err != nil {
		return false, 0, err
	}
	return got.Succeeded, got.Header.Revision, nil
}

// lease is a holder's knowledge of its lease.
//
// An acknowledged grant or renewal promises leaseTTL from the moment it was sent. A response that shows the end proves that
// the lease had ended when the response arrived. A stall can only move these two moments in the cluster's favor.
type lease struct {
	id      clientv3.LeaseID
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
	l.promised = sent.Add(leaseTTL)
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

// grant returns a new lease, or nil after a failure. The lease is renewed until ctx ends or it is silenced.
func (c *coordination) grant(ctx context.Context, api leaseAPI) *lease {
	request, cancel := brief(ctx)
	defer cancel()
	sent := time.Now()
	id, err := api.grant(request)
	if err != nil {
		return nil
	}
	ctx, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	l := &lease{id: id, violate: c.violate, silence: func() { stop(); wg.Wait() }}
	l.renewed(sent)
	wg.Go(func() {
		for sleep.For(ctx, leaseTTL/4) {
			request, cancel := brief(ctx)
			sent := time.Now()
			if f, err := api.renew(request, id); err == nil {
				l.renewed(sent)
				c.count(f)
			} else if errors.Is(err, rpctypes.ErrLeaseNotFound) {
				l.foundEnded(time.Now(), "a renewal did not find it")
			}
			cancel()
		}
	})
	return l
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
	return c.etcd.pick().Get(ctx, prefix, clientv3.WithPrefix(), clientv3.WithSort(clientv3.SortByCreateRevision, clientv3.SortAscend))
}

// keep gives a new lease some keys, renews it for the time life, and reads the keys until they are deleted.
func (c *coordination) keep(ctx context.Context, api leaseAPI, life time.Duration) {
	l := c.grant(ctx, api)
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
	put, err := c.etcd.pick().Txn(request).Then(puts...).Commit()
	if err != nil {
		return
	}
	abandon := sync.OnceFunc(func() { c.abandon(l) })
	for alive := put.Header.Revision; sleep.For(ctx, 250*time.Millisecond); {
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
	switch events := (<-c.etcd.pick().Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(alive+1))).Events; {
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
			if r.leftLeases = append(r.leftLeases, l.ID); slices.Contains(due, l.ID) {
				return fmt.Errorf("lease %s still exists", l.ID)
			}
		}
		return err
	})
}
