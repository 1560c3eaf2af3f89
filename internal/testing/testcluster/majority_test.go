package testcluster

import (
	"fmt"
	"testing"
	"time"
)

// TestRestartedLeaderSendsASnapshotBeforeItsFirstCommit: the only other running voter needs a snapshot, so nothing is
// committed until it has one.
func TestRestartedLeaderSendsASnapshotBeforeItsFirstCommit(t *testing.T) {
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
