package maintenance

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/settkv/sett/fsm"
)

// restartSlack is how far the cluster clock stays behind the wall clocks after a restart of all nodes.
const restartSlack = 500 * time.Millisecond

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
	if err := j.store.Barrier(ctx); err != nil { // the log may have corrections that the state lacks
		return nil, err
	}
	clocks, err := j.wallClocks(ctx)
	if err != nil {
		return nil, err
	}
	now, timeOfDay := resume(clocks, j.cfg.FSM.Info().Clock, j.cfg.FSM.Corrections().Offset())
	j.restart.Store(&clockReading{now, time.Now()})
	if !j.cfg.FSM.KeepsTimeOfDay() { // this command precedes the rise to feature.Floor
		return fsm.EncodeLead(now), nil
	}
	return fsm.EncodeRestart(now, timeOfDay), nil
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

// wallClocks returns the voters' wall clocks. It fails until a majority has reported them.
func (j *Jobs) wallClocks(ctx context.Context) ([]time.Time, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	clocks, voters := j.cfg.Cluster.Clocks(ctx), len(j.cfg.Cluster.Voters())
	if need := voters/2 + 1; len(clocks) < need {
		// The leader must not stamp commands before the clock is set. A later correction would move the clock
		// forwards by the time it had stood still, and expire keys early.
		return nil, fmt.Errorf("%d of %d voters reported their clocks, %d are needed", len(clocks), voters, need)
	}
	return clocks, nil
}

// resume returns the cluster time and the time of day after a restart of all nodes. last is the cluster time of the
// last entry, and offset the lead of the time of day then. Only the wall clocks tell how long the cluster was down. The
// cluster clock continues behind them by more than it was before.
//
// Invariant (clock forwards): the cluster's clock moves forwards only. After a restart of all nodes it goes by the
// median of a majority of wall clocks, so that one wrong clock can't expire keys early.
func resume(clocks []time.Time, last time.Time, offset time.Duration) (cluster, timeOfDay time.Time) {
	median, _ := medianOf(clocks)
	if last.IsZero() { // a new cluster
		return median, median
	}
	cluster = median.Add(-max(restartSlack, offset+clockTolerance))
	if next := last.Add(time.Millisecond); cluster.Before(next) {
		cluster = next
	}
	if median.Before(last.Add(offset)) { // of two clocks in the middle, this one is certainly behind
		return cluster, clocks[len(clocks)/2]
	}
	return cluster, median
}

// medianOf sorts clocks. It returns their median and the largest difference between two of them. Of an even number
// of clocks, the median is the lower of the two in the middle.
func medianOf(clocks []time.Time) (median time.Time, spread time.Duration) {
	if len(clocks) == 0 {
		return median, 0
	}
	slices.SortFunc(clocks, time.Time.Compare)
	return clocks[(len(clocks)-1)/2], clocks[len(clocks)-1].Sub(clocks[0])
}
