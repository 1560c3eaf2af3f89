package maintenance

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/settkv/sett/fsm"
)

const (
	// restartSlack is how far the cluster clock stays behind the wall clocks after a restart of all nodes.
	restartSlack = 500 * time.Millisecond
	// clockAlarm is the largest difference between the voters' wall clocks that is not logged as an error.
	clockAlarm = time.Second
)

// LeaderCommand returns the first command of a new leader. It sets the time from which the cluster clock
// continues.
//
// If this node has known the cluster clock since before the change of leader, the clock advances by the time that
// has passed on this node's monotonic clock. It does not jump to the wall clocks: the cluster clock loses a
// little time at each change of leader, and a jump would expire keys early by the time lost. Clients wait for this
// command, so the node then asks no other one.
func (j *Jobs) LeaderCommand(ctx context.Context) ([]byte, error) {
	j.restart.Store(nil)
	if now, ok := j.cfg.FSM.ClusterTime(); ok {
		return fsm.EncodeLead(now), nil
	}
	now, err := j.wallTime(ctx)
	if err != nil {
		return nil, err
	}
	j.restart.Store(&clockReading{now, time.Now()})
	return fsm.EncodeLead(now), nil
}

// clockReading is a cluster time with the instant at which it was valid.
type clockReading struct{ cluster, at time.Time }

// startClock starts the leader's clock. After a restart of all nodes it adds the time that the first command took,
// which includes the replay of the log. Without that, the clock would lag, and the next such restart would make it jump
// forwards and end leases early.
func (j *Jobs) startClock() {
	if r := j.restart.Swap(nil); r != nil {
		j.cfg.FSM.ObserveLeaderTime(uint64(max(0, r.cluster.Add(time.Since(r.at)).UnixMilli())), time.Now())
	}
	j.cfg.FSM.Lead()
}

// wallTime returns the time from which the cluster clock continues after a restart of all nodes. Only the wall clocks
// tell how long the cluster was down. The clock continues behind them by restartSlack, which is more than it can have
// lost. wallTime fails until a majority of the voters has reported its wall clock.
//
// Invariant (clock forwards): the cluster's clock moves forwards only. After a restart of all nodes it goes by the median
// of a majority of wall clocks, so that one wrong clock can't expire keys early.
func (j *Jobs) wallTime(ctx context.Context) (time.Time, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	clocks := j.cfg.Cluster.Clocks(ctx)
	if need := j.store.Voters()/2 + 1; len(clocks) < need {
		// The leader must not stamp commands before the clock is set. A later correction would move the clock
		// forwards by the time it had stood still, and expire keys early.
		return time.Time{}, fmt.Errorf("%d of %d voters reported their clocks, %d are needed", len(clocks), j.store.Voters(), need)
	}
	median, _ := medianOf(clocks)
	if j.cfg.FSM.Info().Clock.IsZero() { // a new cluster
		return median, nil
	}
	return median.Add(-restartSlack), nil
}

// compareClocks logs an error if the voters' wall clocks differ too much for the next restart of all nodes.
func (j *Jobs) compareClocks(ctx context.Context) {
	median, spread := medianOf(j.cfg.Cluster.Clocks(ctx))
	if spread > clockAlarm {
		j.cfg.Logger.Error("the voters' clocks differ by more than a second; synchronise them, for instance with NTP",
			"difference", spread, "own_difference", j.cfg.WallClock().Sub(median))
	}
}

// medianOf returns the median of clocks and the largest difference between two of them. Of an even number of clocks, the
// median is the lower of the two in the middle.
func medianOf(clocks []time.Time) (median time.Time, spread time.Duration) {
	if len(clocks) == 0 {
		return median, 0
	}
	slices.SortFunc(clocks, time.Time.Compare)
	return clocks[(len(clocks)-1)/2], clocks[len(clocks)-1].Sub(clocks[0])
}
