//go:build linux

package soak

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// claim is a granted lock.
type claim struct {
	key string
	// fence is 0 if the grant does not tell it.
	fence  int64
	unlock func(context.Context) error
}

// contender takes the lock of a load through one API.
type contender struct {
	tenures figure
	api     leaseAPI
	lock    func(context.Context, clientv3.LeaseID) (claim, error)
}

// guardedWrite is an acknowledged write under the condition that the lock is still held.
type guardedWrite struct {
	revision, fence int64
	holder          string
}

func (c *coordination) lockName() string { return c.prefix + "lock" }

// lockByHTTP retries once, because a retry must keep the lease's place in the queue.
func (c *coordination) lockByHTTP(ctx context.Context, id clientv3.LeaseID) (claim, error) {
	path := "/v1/locks/" + c.lockName() + "?lease=" + hex(id)
	first, cancel := brief(ctx)
	defer cancel()
	got, err := c.run.ask(first, http.MethodPost, path, "")
	if err != nil {
		got, err = c.run.ask(ctx, http.MethodPost, path, "")
	}
	return claim{got.Key, got.Fence, func(ctx context.Context) error {
		_, err := c.run.ask(ctx, http.MethodDelete, path, "")
		return err
	}}, err
}

func (c *coordination) lockByMutex(ctx context.Context, id clientv3.LeaseID) (claim, error) {
	session, err := concurrency.NewSession(c.etcd[c.run.voters], concurrency.WithLease(id), concurrency.WithContext(ctx))
	if err != nil {
		return claim{}, err
	}
	defer session.Orphan() // the lease has its own renewals
	m := concurrency.NewMutex(session, c.lockName())
	err = m.Lock(ctx)
	return claim{key: m.Key(), unlock: m.Unlock}, err
}

// lockByService calls etcd's Lock service. Only etcd's server has the Go types of its messages, so this uses others with the same
// encoding: a request is a name or a key and then a lease, and a response is a header and then a key.
func (c *coordination) lockByService(ctx context.Context, id clientv3.LeaseID) (claim, error) {
	invoke := func(ctx context.Context, method, name string, lease int64) (string, error) {
		var got etcdserverpb.AuthenticateResponse
		err := c.client().ActiveConnection().Invoke(ctx, "/v3lockpb.Lock/"+method, &mvccpb.KeyValue{Key: []byte(name), CreateRevision: lease}, &got)
		return got.Token, err
	}
	key, err := invoke(ctx, "Lock", c.lockName(), int64(id))
	return claim{key: key, unlock: func(ctx context.Context) error {
		_, err := invoke(ctx, "Unlock", key, 0)
		return err
	}}, err
}

// contend takes the lock with a new lease, and holds it for a moment. Some holders go silent, and write until they have lost it.
func (c *coordination) contend(ctx context.Context, who contender) {
	l := c.session(ctx, who.api)
	if l == nil {
		return
	}
	wait, cancel := context.WithTimeout(ctx, 2*leaseTTL)
	held, err := who.lock(wait, l.id)
	cancel()
	if err == nil && (c.lagging || c.checkGrant(ctx, l, &held)) {
		silent := !c.run.hadHolder.Swap(true) || rand.IntN(12) == 0
		if silent {
			c.abandon(l)
		}
		c.hold(ctx, who, l, held, silent)
	}
	l.silence()
	request, cancel := brief(ctx)
	defer cancel()
	// After a failure of these requests the lease expires.
	if err == nil {
		_ = held.unlock(request)
	}
	_ = who.api.revoke(request, l.id)
}

// checkGrant checks that no older key is in the queue; such a key also existed when the lock was granted. It completes the
// claim's fence, and reports whether the claim exists.
func (c *coordination) checkGrant(ctx context.Context, l *lease, held *claim) bool {
	queue, err := c.list(ctx, c.lockName()+"/")
	if err != nil {
		return false
	}
	i := slices.IndexFunc(queue.Kvs, func(kv *mvccpb.KeyValue) bool { return string(kv.Key) == held.key })
	if i < 0 {
		l.foundEnded(time.Now(), "the key of its lock was deleted")
		return false
	}
	created := queue.Kvs[i].CreateRevision
	if held.fence = cmp.Or(held.fence, created); i > 0 || held.fence != created {
		c.violate("%s was granted the lock with the fence %d, but the queue at revision %d is %v", held.key, held.fence, queue.Header.Revision, queue.Kvs)
	}
	return true
}

// hold writes under the lock: twice, or until it is lost if the holder is silent.
func (c *coordination) hold(ctx context.Context, who contender, l *lease, held claim, silent bool) {
	tenure := 0
	for try := 0; try == 0 || (silent || try < 2) && wait.For(ctx, 250*time.Millisecond); try++ {
		request, cancel := brief(ctx)
		written, revision, err := who.api.putIfHeld(request, held, c.prefix+"guarded")
		cancel()
		if err != nil {
			continue
		}
		if !written {
			l.foundEnded(time.Now(), "it no longer held its lock")
			return
		}
		if tenure++; tenure == 1 {
			c.count(who.tenures)
		}
		c.mu.Lock()
		c.writes = append(c.writes, guardedWrite{revision, held.fence, held.key})
		c.mu.Unlock()
	}
}

// fencesRise checks that, in the order of their revisions, each new holder of writes has a higher fence. So no holder returns.
func fencesRise(writes []guardedWrite) error {
	slices.SortFunc(writes, func(a, b guardedWrite) int { return cmp.Compare(a.revision, b.revision) })
	for i := 1; i < len(writes); i++ {
		if a, b := writes[i-1], writes[i]; a.holder != b.holder && a.fence >= b.fence {
			return fmt.Errorf("the lock had two holders: the write %+v follows %+v", b, a)
		}
	}
	return nil
}

const (
	// mutexes is the number of locks that sessions of the Go client use in each way.
	mutexes = 4
	// impatience is the timeout of these clients. It is so short that they give up whole calls during a fault.
	impatience = 300 * time.Millisecond
)

// mutex is a lock, and the way in which sessions use it.
type mutex struct {
	name string
	// A session holds the lock and leaves it alone in turn, for at least a third of these times.
	hold, rest time.Duration
	holder     atomic.Pointer[tenure]
}

// tenure is a session that has locked a mutex, and has not begun to unlock it.
type tenure struct {
	session *client.Session
	fence   kv.Revision
}

// startMutexes starts the contenders in wg. They end with ctx. Unlike those of contend, they take their lock again and
// again with one lease, so a request that arrives late can hit a later tenure.
func (c *coordination) startMutexes(ctx context.Context, wg *sync.WaitGroup) error {
	transport := &http.Transport{
		MaxIdleConnsPerHost: 8 * mutexes, TLSClientConfig: c.run.trust.Clone(), DialContext: c.run.holdback.dial,
	}
	sett, err := client.New(client.Config{
		Endpoints: urls(c.run.nodes), Timeout: impatience, HTTPClient: &http.Client{Transport: transport},
		DisableBatching: true,
	})
	if err != nil {
		return err
	}
	var contenders sync.WaitGroup
	for i := range mutexes {
		// A late release harms a lock that is held and has a waiter. A late claim harms one that is free.
		busy := &mutex{name: fmt.Sprint(c.prefix, "busy", i), hold: 600 * time.Millisecond, rest: 100 * time.Millisecond}
		quiet := &mutex{name: fmt.Sprint(c.prefix, "quiet", i), hold: 30 * time.Millisecond, rest: time.Second}
		for _, m := range []*mutex{busy, busy, quiet} {
			contenders.Go(func() {
				for wait.For(ctx, 100*time.Millisecond) {
					c.relock(ctx, sett, m)
				}
			})
		}
	}
	wg.Go(func() {
		contenders.Wait()
		transport.CloseIdleConnections()
	})
	return nil
}

func about(most time.Duration) time.Duration { return most - rand.N(most*2/3) }

// relock opens a session, and locks and unlocks a mutex until the session or ctx ends.
func (c *coordination) relock(ctx context.Context, sett *client.Client, lock *mutex) {
	session, err := sett.NewSession(ctx, client.SessionOptions{TTL: oldLeaseTTL})
	if err != nil {
		return
	}
	defer func() { _ = session.Close(context.WithoutCancel(ctx)) }() // after a failure the lease expires
	for m := session.Mutex(lock.name); m.Lock(ctx) == nil; {
		own := &tenure{session, m.Claim().Fence}
		// A session ends before its lease does, so two sessions that last both have their leases.
		if other := lock.holder.Swap(own); other != nil && other.session.Err() == nil && session.Err() == nil {
			c.violate("the lock %s has two holders: lease %s got it with the fence %d, and lease %s with the fence %d "+
				"has not unlocked it", lock.name, session.Lease(), own.fence, other.session.Lease(), other.fence)
		}
		c.count(clientTenures)
		wait.For(ctx, about(lock.hold))
		lock.holder.CompareAndSwap(own, nil)
		if m.Unlock(context.WithoutCancel(ctx)) != nil || !wait.For(ctx, about(lock.rest)) {
			continue
		}
		if claim, _, err := sett.Get(ctx, m.Claim().Key, kv.ReadOptions{}); err == nil {
			c.violate("a late request has claimed the lock %s for nobody: lease %s has unlocked the fence %d, "+
				"and has a claim with the fence %d", lock.name, session.Lease(), own.fence, claim.CreateRevision)
		}
	}
}
