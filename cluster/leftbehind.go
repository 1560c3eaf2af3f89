package cluster

// A recovery makes one member a new cluster, because the others seem lost. If a majority of those start again, they
// elect a leader, and both clusters take writes. So a node that starts beside the recovered cluster serves no writes.
//
// A recovery may also be a mistake beside a majority that runs. That majority must serve on. So a node looks only
// after its start, and only if no member of the old cluster serves then.

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/internal/wait"
)

// recoveryWait is how long a node looks for a recovered cluster, in steps of the reconciler. After a power cut, that
// may start later than this node. A cluster also counts as serving for so long, because a restart may cost its quorum.
const recoveryWait = 120

const otherRecovered = "another member was made a new cluster by sett node recover"

// leftBehindFile names the empty file that keeps the result of LeftBehind over a restart, because the recovered cluster
// may be down then. It has the cluster's id, so that it does not hold after a recovery of this node.
func (c *Cluster) leftBehindFile() string { return "replaced-" + c.ClusterID() }

// runRecoveryCheck sets the result of LeftBehind, which only an operator ends.
func (c *Cluster) runRecoveryCheck(ctx context.Context) {
	if _, err := os.Stat(filepath.Join(c.state.Dir(), c.leftBehindFile())); err == nil {
		c.leaveBehind(otherRecovered)
		return
	}
	all := c.examineAll(ctx)
	if len(all) < 2 || slices.ContainsFunc(all, func(f examination) bool { return f.led }) {
		return
	}
	end := time.Now().Add(recoveryWait * c.cfg.Timing.Reconcile)
	for ; !c.noteRecoveredCluster(all); all = c.examineAll(ctx) {
		if time.Now().After(end) || !wait.For(ctx, diagnoseEvery*c.cfg.Timing.Reconcile) {
			return
		}
	}
}

// noteRecoveredCluster sets the result of LeftBehind if there is a recovered cluster, and reports that.
func (c *Cluster) noteRecoveredCluster(all []examination) bool {
	cause := otherRecovered
	if f, found := roster.Find(all, func(f examination) bool { return f.recovered }); found {
		cause = f.problem.Message
	} else if !slices.ContainsFunc(all, func(f examination) bool { return f.leftBehind }) {
		return false
	}
	if err := files.Replace(filepath.Join(c.state.Dir(), c.leftBehindFile()), nil); err != nil {
		c.log.Warn("could not store that this node's cluster has been replaced", "error", err)
	}
	c.leaveBehind(cause)
	return true
}

func (c *Cluster) leaveBehind(cause string) {
	why := cause + ", so this node takes no writes. If the recovery was a mistake, stop all nodes, move the " +
		"recovered node's data directory away, delete the file " + c.leftBehindFile() + " in the others, and start " +
		"them again. Otherwise " + leftBehind
	c.recoveredCluster.Store(&why)
	c.log.Error("this node's cluster has been replaced", "why", why)
}

// LeftBehind returns why this node must serve no request that needs a leader, with the remedy. It returns "" unless the
// node has started beside a cluster that was recovered from its own.
func (c *Cluster) LeftBehind() string {
	if why := c.recoveredCluster.Load(); why != nil {
		return *why
	}
	return ""
}

// hadLeader reports whether runDiagnosis has seen a leader within recoveryWait.
func (c *Cluster) hadLeader() bool {
	at := c.ledAt.Load()
	return at != nil && time.Since(*at) < recoveryWait*c.cfg.Timing.Reconcile
}
