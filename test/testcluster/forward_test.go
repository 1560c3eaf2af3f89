package testcluster

import (
	"sync"
	"testing"
	"time"

	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
)

// Each write of Kubernetes may return a value. A follower forwards many of them before the first response arrives.
func TestFollowerForwardsManyWritesThatReturnValues(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := startSteady(t, 3, seedOf(t))
	leader := c.Leader()
	follower := c.except(leader)[0]
	ctx := within(t, time.Minute)
	update := kv.Txn{Then: []kv.Op{{Kind: kv.OpPut, Key: "pod", Value: make([]byte, 15<<10), Previous: true}}}
	first, err := follower.Running().Replica().Own().Txn(ctx, update, new(request.Trace))
	must(t, err)

	const writers = 64
	var writes sync.WaitGroup
	defer writes.Wait()
	defer c.Net.Heal()
	c.Net.Block(leader.ID, follower.ID)
	for range writers {
		writes.Go(func() { _, _ = follower.Running().Replica().Own().Txn(ctx, update, new(request.Trace)) })
	}
	atLeast(c, 10*time.Second, "the leader to apply all writes", first.Revision+writers, func() kv.Revision {
		return leader.Running().Replica().Status().Revision
	})
}
