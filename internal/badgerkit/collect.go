package badgerkit

import (
	"context"
	"errors"
	"fmt"
	"time"

	badger "github.com/dgraph-io/badger/v2"
)

const (
	// backlogFiles is the number of new value-log files that starts a round at once.
	backlogFiles = 2

	// throttledFiles is the number of value-log files up to which collection uses a quarter of a core. Up to twice as many
	// files it uses half a core, and with more it works without pauses.
	throttledFiles = 2

	// missesInARow is the number of consecutive attempts without a result that ends a round. Badger examines two
	// files per attempt: one that its statistics suggest, and a random one.
	missesInARow = 4
)

// collection is the state of a Database's value-log collection.
type collection struct {
	token chan struct{} // holds one token; only the goroutine that has taken it may run a round
	yield chan struct{} // asks a throttled round to end and return the token

	// State of the last round. Only the holder of the token may use it.
	ended  time.Time
	writes uint64 // Database.writes when it began
	idle   bool   // there were no writes since the previous round, and this one found nothing
	left   int    // value-log files at its end
}

func newCollection() collection {
	c := collection{token: make(chan struct{}, 1), yield: make(chan struct{}), ended: time.Now(), idle: true}
	c.token <- struct{}{}
	return c
}

// collect is the background task that removes value-log files. A round runs every CollectEvery if there were writes,
// and at once if there are many new files. The round after the last write may come before Badger has flushed its
// memtable, so another round follows it.
func (s *Supervisor) collect(ctx context.Context) error {
	tick := time.NewTicker(min(s.cfg.CollectEvery, s.cfg.PollInterval))
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
		for _, d := range s.databases {
			select {
			case <-d.collection.token:
			default:
				continue // another goroutine is collecting
			}
			var err error
			if d.collectionDue() {
				err = d.round(ctx, true)
			}
			d.extend()
			d.collection.token <- struct{}{}
			if err != nil {
				return err
			}
		}
	}
}

func (d *Database) collectionDue() bool {
	c := &d.collection
	idle := c.idle && c.writes == d.writes.Load()
	return !idle && time.Since(c.ended) >= d.supervisor.cfg.CollectEvery || d.valueLogs() >= c.left+backlogFiles
}

// Hold calls fn while no round of collection runs. It makes a throttled round end early; the next one follows soon.
func (d *Database) Hold(ctx context.Context, fn func() error) error {
	for {
		select {
		case d.collection.yield <- struct{}{}:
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
}

// Collect calls prepare, and then removes all value-log files that consist mostly of garbage, without pauses. Reads
// and writes continue meanwhile; other rounds of collection wait.
func (d *Database) Collect(ctx context.Context, prepare func() error) error {
	return d.Hold(ctx, func() error {
		if err := prepare(); err != nil {
			return err
		}
		return d.round(ctx, false)
	})
}

// round collects files until missesInARow attempts in a row have found nothing. If throttled, it pauses between files,
// and ends early if another goroutine calls Hold. The caller must hold the token.
func (d *Database) round(ctx context.Context, throttled bool) error {
	if d.cfg.Round != nil {
		d.cfg.Round(true)
		defer d.cfg.Round(false)
	}
	c := &d.collection
	writes := d.writes.Load()
	c.writes, c.idle = writes, c.writes == writes
	for misses := 0; misses < missesInARow; {
		if err := ctx.Err(); err != nil {
			return err
		}
		began := time.Now()
		err := d.collectFile()
		switch {
		case err == nil:
			d.collected.Add(1)
			c.idle, misses = false, 0
			if throttled && !d.rest(ctx, time.Since(began)) {
				return nil
			}
		case errors.Is(err, badger.ErrNoRewrite), errors.Is(err, badger.ErrRejected):
			misses++
		case errors.Is(err, ErrClosed), errors.Is(err, ErrFailed):
			return err
		default:
			return d.supervisor.Fail(fmt.Errorf("%s: collect value log: %w", d.cfg.Name, err))
		}
	}
	c.ended, c.left = time.Now(), d.valueLogs()
	return nil
}

// collectFile removes one value-log file. It returns badger.ErrNoRewrite if no file has enough garbage.
func (d *Database) collectFile() (err error) {
	if err := d.Enter(); err != nil {
		return err
	}
	defer d.Leave()
	defer CatchPanic(&err)
	return d.cfg.Collect(d.cfg.DiscardRatio)
}

// rest pauses after the collection of a file, which took the given time. Badger looks up every entry of the file in
// the tree; without pauses this would slow reads and writes down on a small machine. rest returns false if another
// goroutine asks for the token.
func (d *Database) rest(ctx context.Context, took time.Duration) bool {
	pause := took * time.Duration(restFactor(d.valueLogs()))
	if d.supervisor.FreeBytes() < 2*d.supervisor.cfg.MinFreeBytes {
		pause = 0
	}
	timer := time.NewTimer(pause)
	defer timer.Stop()
	select {
	case <-d.collection.yield:
		return false
	case <-timer.C:
	case <-ctx.Done():
	}
	return true
}

// restFactor returns the length of a pause as a multiple of the preceding work, for the given number of value-log
// files.
func restFactor(files int) int {
	switch {
	case files <= throttledFiles:
		return 3
	case files <= 2*throttledFiles:
		return 1
	}
	return 0
}

// valueLogs counts the value-log files.
func (d *Database) valueLogs() int {
	_, n, _ := tableFiles(d.cfg.Dir) // 0 if the directory can't be read
	return n
}
