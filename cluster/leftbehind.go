package cluster

// A recovery makes one member a new cluster, because the others seem lost. If a majority of those start again, they
// elect a leader, and both clusters take writes. So a node that starts beside its successor serves no writes.
//
// A recovery may also be a mistake beside a majority that runs. That majority must serve on. So a node looks only
// after its start, and only if no member of the old cluster serves then.

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/settkv/sett/internal/base/files"
	"github.com/settkv/sett/internal/base/sleep"
)

// successorWait is how long a node looks for a successor, in steps of the reconciler. After a power cut, that may start
// later than this node. A cluster also counts as serving for so long, because a restart may cost its quorum.
const successorWait = 120

// leftBehindFile names the empty file that keeps the result of LeftBehind over a restart, because the successor may be
// down then. It has the cluster's id, so that it does not hold after a recovery of this node.
func (c *Cluster) leftBehindFile() string { return "replaced-" + c.ClusterID() }

// runSuccessorCheck sets the result of LeftBehind, which only an operator ends.
func (c *Cluster) runSuccessorCheck(ctx context.Context) {
	if _, err := os.Stat(filepath.Join(c.state.dir, c.leftBehindFile())); err == nil {
		c.leaveBehind("another member was made a new cluster by sett node recover")
		return
	}
	examineAll := func() []finding {
		asking, cancel := context.WithTimeout(ctx, ReportTimeout)
		defer cancel()
		return forEachServer(asking, c, c.examine)
	}
	all := examineAll()
	if len(all) < 2 || slices.ContainsFunc(all, func(f finding) bool { return f.led }) {
		return
	}
	for end := time.Now().Add(successorWait * c.cfg.Timing.Reconcile); !c.noteSuccessor(all); all = examineAll() {
		if time.Now().After(end) || !sleep.For(ctx, diagnoseEvery*c.cfg.Timing.Reconcile) {
			return
		}
	}
}

// noteSuccessor sets the result of LeftBehind if there is a successor, and reports whether there is one.
func (c *Cluster) noteSuccessor(all []finding) bool {
	var cause string
	if i := slices.IndexFunc(all, func(f finding) bool { return f.recovered }); i >= 0 {
		cause = all[i].cause
	} else if i := slices.IndexFunc(all, func(f finding) bool { return f.leftBehind }); i >= 0 {
		cause = all[i].name + " has seen a member that was made a new cluster by sett node recover"
	} else {
		return false
	}
	if err := files.Replace(filepath.Join(c.state.dir, c.leftBehindFile()), nil); err != nil {
		c.log.Warn("could not store that this node's cluster has been replaced", "error", err)
	}
	c.leaveBehind(cause)
	return true
}

func (c *Cluster) leaveBehind(cause string) {
	why := cause + ", so this node takes no writes. If the recovery was a mistake, stop all nodes, move the " +
		"recovered node's data directory away, delete the file " + c.leftBehindFile() + " in the others, and start " +
		"them again. Otherwise " + leftBehind
	c.successor.Store(&why)
	c.log.Error("this node's cluster has been replaced", "why", why)
}

// LeftBehind returns why this node must serve no request that needs a leader, with the remedy. It returns "" unless the
// node has started beside a cluster that was recovered from its own.
func (c *Cluster) LeftBehind() string {
	if why := c.successor.Load(); why != nil {
		return *why
	}
	return ""
}

// hadLeader reports whether runDiagnosis has seen a leader within successorWait.
func (c *Cluster) hadLeader() bool {
	at := c.ledAt.Load()
	return at != nil && time.Since(*at) < successorWait*c.cfg.Timing.Reconcile
}
