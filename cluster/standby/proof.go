package standby

import (
	"context"
	"errors"
	"time"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

const (
	// The bytes that a comparison reads in a second: as a routine, and while an operator waits.
	proofRate = 4 << 20
	checkRate = 64 << 20
	// proofPause is the time between two routine comparisons.
	proofPause = time.Minute
	// A source without digests sends all its keys for a comparison. That happens so seldom that it takes downloadRate
	// bytes a second on average, but at least every longestPause.
	downloadRate = 8 << 10
	longestPause = 6 * time.Hour
)

func downloadPause(bytes uint64) time.Duration {
	return min(time.Duration(bytes/downloadRate)*time.Second, longestPause)
}

var errCheckWaits = errors.New("a check needs a newer comparison")

// prove compares both sides if that is due. A difference stays until the next copy, because a later write of the key
// would only hide the fault.
func (j *job) prove(ctx context.Context) error {
	rec := j.record()
	ticket, served := j.drawn.Load(), j.served.Load()
	rate := int64(proofRate)
	switch {
	case differs(rec) || !j.view.settled():
		return nil
	case ticket > served:
		rate = checkRate
	case time.Since(j.proved) < proofPause:
		return nil
	case rec.Comparison != nil && time.Since(rec.Comparison.Time).Abs() < proofPause:
		return nil
	}
	j.setup.Store(nil) // compare it with the store's and with the members, even if it has not changed at the source
	if err := j.mirrorSetup(ctx); err != nil {
		return err
	}
	p := newPace(rate)
	c := comparison{job: j, rate: rate, pace: func(ctx context.Context, bytes int64) error {
		if j.drawn.Load() != ticket {
			return errCheckWaits
		}
		j.view.report(taskProof, nil)
		return p.wait(ctx, bytes)
	}}
	if ticket > served {
		if _, _, err := j.assess(ctx, j.src); err != nil {
			return err
		}
	} else if _, hashes := j.src.(role.SettSource); !hashes && rec.Comparison != nil {
		if h, err := j.header(ctx); err != nil || time.Since(rec.Comparison.Time).Abs() < downloadPause(h.Bytes) {
			j.proved = time.Now()
			return err
		}
	}
	whole := false
	err := j.retry(ctx, taskProof, func(ctx context.Context) error {
		for {
			before := c.next
			err := c.resume(ctx)
			whole = err == nil
			if whole || errors.Is(err, errCheckWaits) {
				return nil
			}
			if !errors.Is(err, role.ErrGap) || c.next == before {
				return err
			}
		}
	})
	if !whole {
		return err
	}
	if c.shifted {
		j.log.Warn("a corrected clock has moved the expiry times, so the standby copies its source again")
		return j.done(func(r *role.Record) { r.Recopy = true })
	}
	if err := j.compared(ctx, c.result); err != nil {
		return err
	}
	j.proved = time.Now()
	j.served.Store(ticket)
	return nil
}

// compared records c. Its time is one at which the standby was current, so it bounds the lag after a restart.
func (j *job) compared(ctx context.Context, c kv.StandbyComparison) error {
	c.Time = time.Now().Add(-j.view.lag(j.rec, j.revision())).UTC().Truncate(time.Millisecond)
	if c.Difference != "" {
		j.log.Error("the standby differs from its source; see sett standby status", "revision", c.Revision)
	}
	if err := j.changing.Acquire(ctx, 1); err != nil {
		return err
	}
	defer j.changing.Release(1)
	return j.store.Compared(ctx, j.rec.Version, c)
}

func differs(r role.Record) bool { return r.Comparison != nil && r.Comparison.Difference != "" }

// pace bounds the bytes in a second. It saves up no time for a burst.
type pace struct {
	rate, bytes int64
	since       time.Time
}

func newPace(rate int64) *pace { return &pace{rate: rate, since: time.Now()} }

func (p *pace) wait(ctx context.Context, bytes int64) error {
	p.bytes += bytes
	if p.bytes >= p.rate/10 {
		wait.For(ctx, time.Duration(p.bytes*int64(time.Second)/p.rate)-time.Since(p.since))
		p.bytes, p.since = 0, time.Now()
	}
	return ctx.Err()
}
