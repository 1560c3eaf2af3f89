package cluster

// If a majority of the disks runs twice, there may be no witness, and each set elects a leader. Then a process yields
// to a twin that has served for longer. So the set that starts later gets no quorum, and no copy stops a cluster that
// serves. The revisions can't decide that: expiries and tests raise those of a copy.
//
// Invariant (one identity, one log): a process that has been outranked for outrankedSteps keeps out until an operator
// ends that, also after a restart. The other set has acknowledged writes that it lacks, and may only be restarting.

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/settkv/sett/internal/base/files"
)

// outrankedSteps is a number of clone checks. A paused process that was replaced knows its former leader for less.
const outrankedSteps = 10

// rank is the state of this process in the comparison with its twins. The mutex of clones guards it.
type rank struct {
	// servingSince is when this process first had a leader, since it started or yielded. It is zero until then.
	servingSince time.Time
	// outranked counts the checks in a row that have found a twin with a higher rank.
	outranked int
	// lost is true once outrankedFile exists.
	lost bool
}

// outrankedFile names the empty file that keeps this process out. It has the cluster's id, so that it does not hold
// after a recovery.
func (c *Cluster) outrankedFile() string { return "copy-of-" + c.ClusterID() }

func (c *Cluster) loadRank() {
	if _, err := os.Stat(filepath.Join(c.state.dir, c.outrankedFile())); errors.Is(err, fs.ErrNotExist) {
		return
	}
	k := &c.clones
	k.mu.Lock()
	defer k.mu.Unlock()
	k.lost, k.out, k.used = true, true, true
	c.yieldLocked(nil)
}

// servesFor returns the rank of this process. It is 0 without a leader.
func (c *Cluster) servesFor() time.Duration {
	k := &c.clones
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.servingSince.IsZero() || c.cfg.Consensus.Leader() == "" {
		return 0
	}
	return time.Since(k.servingSince)
}

// outranksLocked reports whether this process must yield to twin, which may be nil. A cluster with one voter needs no
// connection to serve, and its copy is an ordinary way to try something, so it is only reported.
func (c *Cluster) outranksLocked(twin *identity) bool {
	since := c.clones.servingSince
	return twin != nil && twin.ServesFor > 0 && len(c.voters()) > 1 &&
		(since.IsZero() || twin.ServesFor > time.Since(since))
}

// noteOutrankedLocked counts the result of a check, and makes it last once it is certain. A fresh copy has no history of
// its own, and may still take the place of its original.
func (c *Cluster) noteOutrankedLocked(outranked bool) {
	k := &c.clones
	if !outranked || !k.used {
		k.outranked = 0
		return
	}
	if k.outranked++; k.outranked < outrankedSteps || k.lost {
		return
	}
	err := files.Replace(filepath.Join(c.state.dir, c.outrankedFile()), nil)
	if k.lost = err == nil; !k.lost && c.warn.Allow(c.outrankedFile()) { // the next check tries again
		c.log.Warn("could not store that this node keeps out", "error", err)
	}
}

func (c *Cluster) outrankedText() string {
	return fmt.Sprintf("another process has run as the same server in a second cluster with this id, and was serving "+
		"first. This node keeps out, so that only one cluster takes writes. Stop all nodes of the one that clients "+
		"should not use, and keep their data directories. To use this one, then stop its nodes, delete the file %s "+
		"in their data directories, and start them again", c.outrankedFile())
}
