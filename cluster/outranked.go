package cluster

// If a majority of the disks runs twice, there may be no witness, and each set elects a leader. Then a process yields
// to a twin that has served for longer. So the set that starts later gets no quorum, and no copy stops a cluster that
// serves. The revisions can't decide that: expiries and tests raise those of a copy.
//
// Invariant (one identity, one log): a process that is clearly outranked keeps out until an operator ends that, also
// after a restart. The other set has acknowledged writes that it lacks, and may only be restarting. Close ranks bind
// nobody, because the nodes of two sets that start together may each decide differently.

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/settkv/sett/internal/base/files"
	"github.com/settkv/sett/internal/base/sleep"
)

// rankMargin is both the lead that is clear and the gap that ends a rank. It outlasts an election, and several steps
// of runService.
func (c *Cluster) rankMargin() time.Duration { return max(3*time.Second, 6*c.cfg.Timing.Reconcile) }

// service is the time in which this process has had a leader. A process that was paused, or long without a leader,
// begins anew, because a copy may have taken its place.
type service struct {
	since, last time.Time
	// lastWall is last by the wall clock. The monotonic clock stops in a suspended machine.
	lastWall time.Time
}

// length returns 0 if the service has ended.
func (s service) length(now, wall time.Time, gap time.Duration) time.Duration {
	if s.since.IsZero() || now.Sub(s.last) > gap || wall.Sub(s.lastWall) > gap {
		return 0
	}
	return now.Sub(s.since)
}

// rank is what a process that has a leader tells its twins.
type rank struct {
	ServesFor time.Duration `json:"serves_for"`
	// At is its wall clock. One that is behind may belong to a machine that has not noticed its suspension yet.
	At time.Time `json:"at"`
}

func (c *Cluster) wallTime() time.Time { return c.cfg.WallClock().Round(0) }

func (c *Cluster) servedLocked() time.Duration {
	return c.clones.service.length(time.Now(), c.wallTime(), c.rankMargin())
}

// runService follows the service. The clone check can't, because it may wait long for a silent address.
func (c *Cluster) runService(ctx context.Context) {
	for k := &c.clones; sleep.For(ctx, c.cfg.Timing.Reconcile); {
		k.mu.Lock()
		if !k.out && c.cfg.Consensus.Leader() != "" {
			now := time.Now()
			k.service = service{since: now.Add(-c.servedLocked()), last: now, lastWall: c.wallTime()}
		}
		k.mu.Unlock()
	}
}

// ownRank returns the zero value if this process does not serve.
func (c *Cluster) ownRank() rank {
	c.clones.mu.Lock()
	defer c.clones.mu.Unlock()
	if served := c.servedLocked(); served > 0 && c.cfg.Consensus.Leader() != "" {
		return rank{ServesFor: served, At: c.wallTime()}
	}
	return rank{}
}

// yieldIfOutrankedLocked reports whether this process yields to twin, which may be nil. A cluster with one voter needs
// no connection to serve, and its copy is an ordinary way to try something, so that is only reported.
func (c *Cluster) yieldIfOutrankedLocked(twin *identity) bool {
	if twin == nil || len(c.voters()) < 2 || c.wallTime().Sub(twin.Rank.At) > c.rankMargin() {
		return false
	}
	lead := twin.Rank.ServesFor - c.servedLocked()
	if lead <= 0 {
		return false
	}
	c.yieldLocked(twin)
	// A fresh copy has no history of its own, and may still take the place of its original.
	if k := &c.clones; lead > c.rankMargin() && k.used && !k.outranked {
		err := files.Replace(filepath.Join(c.state.dir, c.outrankedFile()), nil)
		k.outranked = err == nil // otherwise the next check tries again
		if err != nil && c.warn.Allow(c.outrankedFile()) {
			c.log.Warn("could not store that this node keeps out", "error", err)
		}
	}
	return true
}

// outrankedFile names the empty file that keeps this process out. It has the cluster's id, so that it does not hold
// after a recovery.
func (c *Cluster) outrankedFile() string { return "copy-of-" + c.ClusterID() }

func (c *Cluster) loadOutranked() {
	if _, err := os.Stat(filepath.Join(c.state.dir, c.outrankedFile())); errors.Is(err, fs.ErrNotExist) {
		return
	}
	k := &c.clones
	k.mu.Lock()
	defer k.mu.Unlock()
	k.outranked, k.used = true, true
	c.yieldLocked(nil)
}

func (c *Cluster) outrankedText() string {
	return fmt.Sprintf("another process has run as the same server in a second cluster with this id, and was serving "+
		"first. This node keeps out, so that only one cluster takes writes. Stop all nodes of the one that clients "+
		"should not use, and keep their data directories. To use this one, then stop its nodes, delete the file %s "+
		"in their data directories, and start them again", c.outrankedFile())
}
