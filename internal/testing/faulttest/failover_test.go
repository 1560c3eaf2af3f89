package faulttest

import (
	"context"
	"net/http"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/settkv/sett/internal/testing/blackbox"
	"github.com/settkv/sett/internal/testing/long"
)

// TestFaultDeadLeaders kills the leader repeatedly under load.
func TestFaultDeadLeaders(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.replaceLeaders(func(leader *node) (back func()) {
		c.must(leader.Signal(syscall.SIGKILL))
		return func() {
			<-leader.Gone()
			c.must(leader.Start())
		}
	})
}

// TestFaultSilentLeaders stops the leader's process, or cuts it off from the network, in turn. Nobody refuses connections
// then, so only a timeout shows that the leader is gone.
func TestFaultSilentLeaders(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := newCluster(t)
	cut := false
	c.replaceLeaders(func(leader *node) (back func()) {
		if cut = !cut; cut {
			return c.cutOff(leader)
		}
		c.must(leader.Signal(syscall.SIGSTOP))
		return func() { c.must(leader.Signal(syscall.SIGCONT)) }
	})
}

// TestFaultPulledCable cuts off a follower for some seconds. It needs the kernel's TCP, which retransmits lost data at growing
// intervals, here after 6 and after 13 s. The follower must serve requests as soon as the network is back.
func TestFaultPulledCable(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := newCluster(t)
	follower := c.followers()[0]
	put := func(limit time.Duration) {
		t.Helper()
		c.await(limit, "a write", func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			return c.put(ctx, follower)
		})
	}
	put(10 * time.Second)
	back := c.cutOff(follower)
	lost, cancel := context.WithTimeout(c.context(), 8*time.Second) // the duration is a part of the fault
	defer cancel()
	if c.put(lost, follower) == nil {
		t.Fatal("a node that was cut off has acknowledged a write")
	}
	<-lost.Done()
	back()
	began := time.Now()
	put(3 * time.Second)
	t.Logf("%s serves %v after its return", follower.ID, time.Since(began).Round(time.Millisecond))
}

// replaceLeaders takes the leader away repeatedly under load, and brings it back. It prints the time from each loss until
// another node acknowledges a write that began after it. SETT_FAULT_LEADERS sets the number of losses.
func (c *cluster) replaceLeaders(lose func(leader *node) (back func())) {
	c.t.Helper()
	losses := setting(c.t, "SETT_FAULT_LEADERS", long.Size(2, 5))
	ledger, stop := c.load(blackbox.Load{})
	var took []time.Duration
	for len(took) < losses {
		c.goesOn(ledger, 100)
		leader := c.leader()
		before, err := blackbox.FetchStatus(c.context(), leader.URL)
		c.must(err)
		began := time.Now()
		back := lose(leader)
		next := c.firstWrite(leader).Sub(began)
		after, err := blackbox.FetchStatus(c.context(), c.others(leader)[0].URL)
		c.must(err)
		if after.Term > before.Term { // else it had lost the leadership already
			took = append(took, next)
			c.t.Logf("%s lost: the next write took %v, term %d after %d", leader.ID, next.Round(time.Millisecond), after.Term, before.Term)
		}
		back()
		c.awaitReady(60 * time.Second)
	}
	stop()
	c.judge(ledger)
	slices.Sort(took)
	c.t.Logf("%d leaders lost: median %v, longest %v until the next write", losses,
		took[len(took)/2].Round(time.Millisecond), took[len(took)-1].Round(time.Millisecond))
}

// firstWrite writes through all nodes except dead and returns the time of the first acknowledgement.
func (c *cluster) firstWrite(dead *node) time.Time {
	c.t.Helper()
	ctx, cancel := context.WithCancel(c.within(30 * time.Second))
	defer cancel()
	acked := make(chan time.Time, len(c.Nodes))
	for _, n := range c.others(dead) {
		go func() {
			for ctx.Err() == nil {
				if c.put(ctx, n) == nil {
					acked <- time.Now()
					return
				}
			}
		}()
	}
	select {
	case at := <-acked:
		return at
	case <-ctx.Done():
		c.t.Fatal("no write was acknowledged after the leader's death")
		return time.Time{}
	}
}

// put writes a key through n. It returns an error if the write was not acknowledged.
func (c *cluster) put(ctx context.Context, n *node) error {
	_, err := blackbox.Call(ctx, http.MethodPut, n.URL+"/v1/kv/written", n.ID)
	return err
}
