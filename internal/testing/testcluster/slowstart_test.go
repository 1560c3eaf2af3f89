package testcluster

import (
	"testing"
	"time"

	"github.com/settkv/sett/internal/testing/long"
)

// A restart of all nodes moves the cluster clock to the wall clocks. If it had lagged, leases would end early by as much.
func TestClusterClockDoesNotLagAfterASlowStart(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const slow = 4 * time.Second
	c := Start(t, 1, seedOf(t))
	n := c.Nodes[0]
	put(t, c, n, "k", "v")
	stopped := n.Stop()
	n.SlowLog(slow)
	must(t, stopped, n.Start())
	c.until(time.Minute, "the leader's clock", func() bool { return n.Running().FSM().Stamp() != 0 })
	n.SlowLog(0)
	wall := time.Now()
	if lag := wall.Sub(time.UnixMilli(int64(n.Running().FSM().Stamp()))); lag >= slow {
		t.Errorf("the cluster clock is %v behind the wall clock", lag)
	}
}
