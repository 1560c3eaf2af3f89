//go:build linux

package soak

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/kv"
)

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
				for sleep.For(ctx, 100*time.Millisecond) {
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
		sleep.For(ctx, about(lock.hold))
		lock.holder.CompareAndSwap(own, nil)
		if m.Unlock(context.WithoutCancel(ctx)) != nil || !sleep.For(ctx, about(lock.rest)) {
			continue
		}
		if claim, _, err := sett.Get(ctx, m.Claim().Key, kv.ReadOptions{}); err == nil {
			c.violate("a late request has claimed the lock %s for nobody: lease %s has unlocked the fence %d, "+
				"and has a claim with the fence %d", lock.name, session.Lease(), own.fence, claim.CreateRevision)
		}
	}
}
