package cluster

// A recovery makes one member a new cluster, because the others seem lost. If a majority of those start again, they
// elect a leader, and both clusters take writes. So a node that starts beside its successor serves no writes.
//
// A recovery may also be a mistake beside a majority that runs. That majority must serve on, so only the first look
// after a start counts, and only if no member of the old cluster has a leader then.

import (
	"context"
	"slices"

	"github.com/settkv/sett/internal/base/sleep"
)

// runSuccessorCheck sets the result of LeftBehind, which holds only while the successor serves.
func (c *Cluster) runSuccessorCheck(ctx context.Context) {
	for first := true; first || sleep.For(ctx, diagnoseEvery*c.cfg.Timing.Reconcile); first = false {
		asking, cancel := context.WithTimeout(ctx, ReportTimeout)
		all := forEachServer(asking, c, c.examine)
		cancel()
		i := slices.IndexFunc(all, func(f finding) bool { return f.recovered && f.seceded })
		if first && (i < 0 || slices.ContainsFunc(all, func(f finding) bool { return f.led })) {
			return
		}
		if i < 0 { // it may only restart
			c.successor.Store(nil)
			continue
		}
		why := all[i].cause + ", so this node takes no writes: " + leftBehind +
			". If the recovery was a mistake, stop " + all[i].name + " instead"
		c.successor.Store(&why)
		if first {
			c.log.Error("this node's cluster has been replaced", "why", why)
		}
	}
}

// LeftBehind returns why this node must serve no request that needs a leader, with the remedy. It returns "" unless the
// node has started beside a cluster that was recovered from its own.
func (c *Cluster) LeftBehind() string {
	if why := c.successor.Load(); why != nil {
		return *why
	}
	return ""
}
