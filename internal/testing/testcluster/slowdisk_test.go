package testcluster

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/settkv/sett/internal/testing/long"
	"github.com/settkv/sett/kv"
)

// TestSlowDiskCostsTheLead: a leader whose log takes 300 ms for each write hands leadership
// over to the node whose disk is fast, not to the other slow one. No write fails, and the cluster keeps the new leader.
func TestSlowDiskCostsTheLead(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := Start(t, 3, seedOf(t))
	old := c.Leader()
	slow, fast := c.except(old)[0], c.except(old)[1]
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	for i := range 4 {
		wg.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				a, err := c.Do(t.Context(), c.Nodes[i%3], Request{Method: http.MethodPut, Path: fmt.Sprintf("/v1/kv/k%d", i), Body: fmt.Sprint(n)})
				if err != nil || a.Status >= 300 {
					t.Errorf("put: %d %s, %v", a.Status, a.Body, err)
				}
			}
		})
	}
	old.SlowLog(300 * time.Millisecond)
	slow.SlowLog(250 * time.Millisecond)
	began := time.Now()
	c.until(10*time.Second, "the fast node to lead", func() bool { return fast.Running().Consensus().IsLeader() })
	t.Logf("leadership moved after %v", time.Since(began))
	s := fast.Running().Replica().Status()
	term := s.Term
	// A quorum includes a slow disk, so this takes several times as long as a decision.
	atLeast(c, 30*time.Second, "more writes", s.Revision+40, func() kv.Revision {
		return fast.Running().Replica().Status().Revision
	})
	if now := fast.Running().Consensus().Term(); now != term {
		t.Errorf("the leader changed again: term %d, then %d", term, now)
	}
}
