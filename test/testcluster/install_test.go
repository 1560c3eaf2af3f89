package testcluster

import (
	"bytes"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/settkv/sett/test/long"
)

// TestLateSnapshotTakesNothingBack delays the message with a snapshot until the leader has given it up, has sent the snapshot again, and the
// follower has acknowledged what came after it. The follower must reject it: as the next leader it would give the old state to all others.
func TestLateSnapshotTakesNothingBack(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for range 5 {
		arranged := false
		if !t.Run("attempt", func(t *testing.T) { arranged = tryLateSnapshot(t) }) || arranged {
			return
		}
	}
	t.Fatal("in no attempt did both snapshots end with the same entry")
}

// tryLateSnapshot returns false if it could not send the same snapshot twice.
func tryLateSnapshot(t *testing.T) bool {
	const late = 8 * time.Second
	c := startSteady(t, 3, 1) // in a later term, raft would reject the late snapshot by itself
	leader := c.Leader()
	victim := c.except(leader)[0]
	must(t, victim.Stop())
	for i := range 500 {
		put(t, c, leader, fmt.Sprintf("k%d", i%90), fmt.Sprint(i))
	}
	takeSnapshot(t, c, leader, 400)
	if c.Leader() != leader {
		t.Log("the leader has changed, and the new one may not need to send a snapshot")
		return false
	}

	var held atomic.Uint64 // the last entry in the late snapshot
	var sent atomic.Bool
	hold := func(line []byte) {
		// An attempt that got no connection sent nothing that could be late: the next one is delayed in its place.
		if bytes.Contains(line, []byte("failed to install snapshot")) && (bytes.Contains(line, []byte("shake hands")) || bytes.Contains(line, []byte("dial"))) {
			sent.Store(false)
		}
		if bytes.Contains(line, []byte("sending a snapshot")) && !sent.Swap(true) {
			held.Store(leader.Running().FSM().Info().Applied)
			c.Net.SetDelay(leader.ID, victim.ID, late, 0)
			time.AfterFunc(200*time.Millisecond, func() {
				c.Net.SetDelay(leader.ID, victim.ID, 0, 0)
				c.Net.Hangup(leader.ID, victim.ID)
			})
		}
	}
	leader.log.line.Store(&hold)
	must(t, victim.Start())
	// Not for readiness: the delay may also hold up a connection that the follower opens meanwhile.
	c.Await(late-time.Second, "the second snapshot to be installed", func() error {
		if at := victim.Running().Consensus().SnapshotIndex(); held.Load() == 0 || at < held.Load() {
			return fmt.Errorf("the follower's snapshot is at index %d, the late one at %d", at, held.Load())
		}
		return nil
	})
	if second := victim.Running().Consensus().SnapshotIndex(); second != held.Load() {
		t.Logf("an entry came between the two attempts: the late snapshot at %d is older than the one at %d, and rejected", held.Load(), second)
		return false
	}
	for i := range 20 {
		put(t, c, leader, fmt.Sprintf("after%d", i), "v")
	}
	acknowledged := leader.Running().FSM().Info().Revision
	haveAll := func() error {
		for _, n := range c.Nodes {
			if got := n.Running().FSM().Info().Revision; got < acknowledged {
				return fmt.Errorf("%s is at revision %d of %d", n.ID, got, acknowledged)
			}
		}
		return nil
	}
	c.Await(5*time.Second, "all nodes to have all", haveAll)
	c.Await(late+5*time.Second, "the late snapshot to be rejected", func() error {
		if !victim.hasLogged("failed to copy snapshot") {
			return errors.Join(errors.New("it has not arrived"), haveAll())
		}
		return nil
	})
	must(t, haveAll())
	ctx := within(t, 10*time.Second)
	c.Await(10*time.Second, "the follower to lead", func() error {
		if now := c.Leader(); now != victim {
			return errors.Join(fmt.Errorf("%s leads", now.ID), now.Running().Consensus().Transfer(ctx, victim.Running().ServerID()))
		}
		return nil
	})
	put(t, c, victim, "next", "v")
	if err := haveAll(); err != nil {
		t.Error(err)
	}
	return true
}

// TestRestartedLeaderSendsASnapshotBeforeItsFirstCommit: the only other running voter needs a snapshot, so nothing is
// committed until it has one.
func TestRestartedLeaderSendsASnapshotBeforeItsFirstCommit(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := StartWith(t, 3, 1, func(n *Node) { n.cfg.TrailingLogs, n.cfg.SnapshotInterval = 2, time.Hour })
	gone := c.Leader()
	rest := c.except(gone)
	ahead, behind := rest[0], rest[1]
	write := func(key string) (applied uint64) {
		put(t, c, gone, key, "v")
		applied = gone.Running().FSM().Info().Applied
		must(t, ahead.Running().FSM().WaitApplied(t.Context(), applied))
		return applied
	}
	must(t, behind.Stop())
	for i := range 10 {
		write(fmt.Sprint("missed", i))
	}
	takeSnapshot(t, c, ahead, write("in-snapshot"))
	write("after-snapshot")
	must(t, ahead.Kill())
	must(t, gone.Kill())
	must(t, ahead.Start())
	must(t, behind.Start())

	put(t, c, behind, "again", "v")
	if behind.Running().Consensus().SnapshotIndex() == 0 {
		t.Error("the follower has caught up without a snapshot")
	}
	if _, _, err := behind.Running().FSM().Get("after-snapshot", 0, nil); err != nil {
		t.Errorf("the follower lacks the last write before the restart: %v", err)
	}
}
