package supervisor

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/internal/wait"
)

// collection is the state of a Database's value-log collection.
type collection struct {
	mu sync.Mutex // held during a round

	// The state of the last round:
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
			d.collection.mu.Lock()
			var err error
			if d.collectionDue() {
				err = d.round(ctx)
			}
			d.extend()
			d.collection.mu.Unlock()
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

// Collect removes all value-log files that are no longer needed. Reads and writes continue meanwhile.
func (d *Database) Collect(ctx context.Context) error {
	d.collection.mu.Lock()
	defer d.collection.mu.Unlock()
	return d.round(ctx)
}

// round removes files until the oldest one is still needed. The caller must hold collection.mu.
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
