package maintenance

import (
	"context"
	"log/slog"
	"time"

	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/internal/wait"
)

const (
	// clockPeriod is the pause between two comparisons of the time of day with the wall clocks.
	clockPeriod = time.Second
	// clockTolerance is the largest difference between them that is not corrected.
	clockTolerance = 5 * time.Millisecond
	// clockAlarm is the smallest difference between two clocks that is reported in the log.
	clockAlarm = time.Second
	// stampPeriod is how often an idle leader stores a cluster clock that is ahead of the time of day.
	stampPeriod = 10 * time.Second
)

// followClocks keeps the time of day at that of the majority of the voters' wall clocks. It logs an error when those
// begin to differ.
func (j *Jobs) followClocks(ctx context.Context) {
	for differed := false; ; {
		began := time.Now()
		clocks := j.cfg.Cluster.Clocks(ctx)
		median, spread := medianOf(clocks)
		differ := spread > clockAlarm+time.Since(began)
		if differ && !differed {
			j.cfg.Logger.Error("the voters' clocks differ by more than a second; synchronise them, for instance with NTP",
				"difference", spread, "own_difference", j.cfg.WallClock().Sub(median))
		}
		differed = differ
		j.logFailure("correct the time of day", j.correct(ctx, clocks, began))
		if !wait.For(ctx, wait.UntilTick(clockPeriod)) {
			return
		}
	}
}

// correct proposes a correction if the sorted clocks, which were read since began, call for one.
func (j *Jobs) correct(ctx context.Context, clocks []time.Time, began time.Time) error {
	stamp, quorum := j.cfg.FSM.Stamp(), len(j.cfg.Cluster.Voters())/2+1
	if stamp == 0 || len(clocks) < quorum {
		return nil
	}
	now, corrections := time.UnixMilli(int64(stamp)), j.cfg.FSM.Corrections()
	was := now.Add(corrections.Offset())
	next := towardsMajority(was, clocks, quorum)
	step := next.Sub(was)
	if step.Abs() <= clockTolerance+time.Since(began) { // a reading is uncertain by the time that it took
		return j.storeClock(ctx, now)
	}
	if _, err := j.propose(ctx, fsm.EncodeCorrection(now, next)); err != nil {
		return err
	}
	level := slog.LevelDebug
	if step.Abs() > clockAlarm {
		level = slog.LevelWarn
	}
	j.cfg.Logger.Log(ctx, level, "the majority of the wall clocks has changed; the times of new revisions follow it",
		"event", "clock-corrected", "from", was, "to", next, "by", step)
	return nil
}

// storeClock writes a cluster clock that is ahead of the time of day into the log. A restart continues such a clock
// from the last entry, which would otherwise put new backups before those of the idle time.
func (j *Jobs) storeClock(ctx context.Context, now time.Time) error {
	if j.cfg.FSM.Corrections().Skew() >= 0 || now.Sub(j.cfg.FSM.Info().Clock) < stampPeriod {
		return nil
	}
	_, err := j.propose(ctx, fsm.EncodeLead(now))
	return err
}

// towardsMajority moves t only as far as a quorum of the sorted clocks is ahead of it, or behind it. So a minority of
// wrong clocks has no effect, even while other voters are down.
func towardsMajority(t time.Time, clocks []time.Time, quorum int) time.Time {
	earliest, latest := clocks[len(clocks)-quorum], clocks[quorum-1]
	switch {
	case t.Before(earliest):
		return earliest
	case t.After(latest):
		return latest
	}
	return t
}
