package supervisor

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/internal/wait"
)

// collection is the state of a Database's value-log collection.
type collection struct {
	token chan struct{} // holds one token; only the goroutine that has taken it may run a round

	// State of the last round. Only the holder of the token may use it.
	ended  time.Time
	writes uint64 // Database.writes when it began
	idle   bool   // there were no writes since the previous round, and this one found nothing
	left   int    // value-log files at its end
}

// collect is the background task that removes value-log files. A round runs every CollectEvery if there were writes,
// and at once if there is a new file, or if a write may have freed an older one. The round after the last write may come
// before the flush of its memtable, so another round follows it.
func (s *Supervisor) collect(ctx context.Context) error {
	for wait.For(ctx, wait.UntilTick(min(s.cfg.CollectEvery, s.cfg.PollInterval))) {
		for _, d := range s.databases {
			select {
			case <-d.collection.token:
			default:
				continue // another goroutine is collecting
			}
			var err error
			if d.collectionDue() {
				err = d.round(ctx)
			}
			d.extend()
			d.collection.token <- struct{}{}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

func (d *Database) collectionDue() bool {
	c := &d.collection
	written := c.writes != d.writes.Load()
	return (written || !c.idle) && time.Since(c.ended) >= d.supervisor.cfg.CollectEvery || d.valueLogs() > c.left || written && c.left > 1
}

// Hold calls fn while no round of collection runs. The next one follows soon.
func (d *Database) Hold(ctx context.Context, fn func() error) error {
	select {
	case <-d.collection.token:
		defer func() { d.collection.token <- struct{}{} }()
		if err := ctx.Err(); err != nil {
			return err
		}
		d.collection.ended, d.collection.idle = time.Time{}, false
		return fn()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Collect calls prepare, and then removes all value-log files that are no longer needed. Reads and writes continue meanwhile;
// other rounds of collection wait.
func (d *Database) Collect(ctx context.Context, prepare func() error) error {
	return d.Hold(ctx, func() error {
		if err := prepare(); err != nil {
			return err
		}
		return d.round(ctx)
	})
}

// round removes files until the oldest one is still needed. The caller must hold the token.
func (d *Database) round(ctx context.Context) error {
	if d.cfg.Round != nil {
		d.cfg.Round(true)
		defer d.cfg.Round(false)
	}
	c := &d.collection
	writes := d.writes.Load()
	c.writes, c.idle = writes, c.writes == writes
	for ctx.Err() == nil {
		switch dropped, err := d.dropLog(); {
		case errors.Is(err, ErrClosed), errors.Is(err, ErrFailed):
			return err
		case err != nil:
			return d.supervisor.Fail(fmt.Errorf("%s: collect value log: %w", d.cfg.Name, err))
		case !dropped:
			c.ended, c.left = time.Now(), d.valueLogs()
			return nil
		}
		d.collected.Add(1)
		c.idle = false
	}
	return ctx.Err()
}

func (d *Database) dropLog() (dropped bool, err error) {
	if err := d.Enter(); err != nil {
		return false, err
	}
	defer d.Leave()
	defer dbdir.CatchPanic(&err)
	return d.cfg.DropLog()
}

func (d *Database) valueLogs() int {
	logs, _ := dbdir.ValueLogs(d.cfg.Dir) // none if the directory can't be read
	return len(logs)
}
