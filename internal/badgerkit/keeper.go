package badgerkit

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/internal/sleep"
)

var (
	// ErrFailed is matched by every error that is returned after a Keeper has failed. Such errors also match the
	// cause. No write is acknowledged any more, and the process must exit.
	ErrFailed = errors.New("an earlier error was final")

	// ErrStalled is the cause of the failure if a write made no progress for longer than StallTimeout.
	ErrStalled = errors.New("a write hangs")

	// ErrClosed is returned by calls that come after Close.
	ErrClosed = errors.New("the database is closed")
)

// KeeperConfig configures a Keeper.
type KeeperConfig struct {
	// Name of the store, for errors and the log.
	Name string

	// OnFatal is called once, with the first error, in the goroutine where the error occurred. The caller may hold
	// locks, so OnFatal must not block.
	OnFatal func(error)

	// StallTimeout is how long the writes of a database may make no progress before the Keeper fails.
	StallTimeout time.Duration

	// LookEvery is the interval at which the Keeper checks writes, free space and value logs.
	LookEvery time.Duration

	// Dir is a folder on the disk that holds the databases. FreeBytes returns the free space of that disk.
	Dir       string
	FreeBytes func(dir string) (uint64, error)

	// StopBytes is the free space below which the Keeper fails.
	//
	// Invariant (room for compaction): a compaction that runs out of disk space deletes data without an error.
	// Compactions may use half of StopBytes for a short time.
	StopBytes uint64

	// ReserveBytes, if not nil, returns how much more space the databases need to free space.
	ReserveBytes func() uint64

	// MinFreeBytes is the free space below which Full returns true, or three times ReserveBytes if that is more.
	MinFreeBytes uint64

	// SpareBytes is how much more than that must be free before Full returns false again. It keeps Full from changing
	// with every file that is created or deleted.
	SpareBytes uint64

	// CollectEvery is the interval at which value logs are collected; 0 means never.
	CollectEvery time.Duration

	Logger *slog.Logger
}

// Keeper watches the open databases of one store, collects their value logs, and closes them in order.
//
// Invariant (first error is final): the first error of a database, a write that hangs, or a nearly full disk makes
// the Keeper fail permanently. Badger acknowledges writes after an error and loses them at the next start.
//
// A Keeper is safe for concurrent use, also after Close.
type Keeper struct {
	cfg       KeeperConfig
	databases []*Database // not changed after Start

	cause  atomic.Pointer[error]
	failed chan struct{} // closed after cause is set

	free     atomic.Uint64 // at the last measurement
	reserve  atomic.Uint64 // ReserveBytes at the last measurement
	full     atomic.Bool
	measured atomic.Int64 // time of the last measurement, in UnixNano

	closing   atomic.Bool
	stop      context.CancelFunc // ends the tasks
	tasks     sync.WaitGroup
	watching  sync.WaitGroup
	closed    chan struct{} // closed after all databases are closed
	closeOnce sync.Once
	closeErr  error
}

// NewKeeper measures the free space and returns an error that matches ErrNoSpace if it is below StopBytes: then not
// even a recovery open may run. NewKeeper starts no goroutine, so Close need not be called if a later step of the
// open fails.
func NewKeeper(cfg KeeperConfig) (*Keeper, error) {
	k := &Keeper{cfg: cfg, failed: make(chan struct{}), closed: make(chan struct{}), stop: func() {}}
	if err := k.measure(); err != nil {
		return nil, err
	}
	if k.FreeBytes() < cfg.StopBytes {
		return nil, k.noSpace()
	}
	return k, nil
}

// Start starts to watch the databases that were added, and to collect their value logs. It runs each task in a
// goroutine that Close waits for. Close and a failure cancel the context of the tasks. If a task returns an error
// before that, the Keeper fails.
func (k *Keeper) Start(tasks ...func(context.Context) error) {
	ctx, stop := context.WithCancel(context.Background())
	k.stop = stop
	k.watching.Go(k.watch)
	if k.cfg.CollectEvery > 0 {
		tasks = append(tasks, k.collect)
	}
	for _, task := range tasks {
		k.tasks.Go(func() {
			if err := task(ctx); err != nil && !k.closing.Load() {
				_ = k.Fail(err)
			}
		})
	}
}

// Err returns nil, or the error that made the Keeper fail. That error also matches ErrFailed.
func (k *Keeper) Err() error {
	if p := k.cause.Load(); p != nil {
		return *p
	}
	return nil
}

// Fail makes the Keeper fail with the given cause, unless it has already failed. It returns the same error as Err.
func (k *Keeper) Fail(cause error) error {
	err := fmt.Errorf("%s: %w: %w", k.cfg.Name, ErrFailed, cause)
	if !k.cause.CompareAndSwap(nil, &err) {
		return k.Err()
	}
	close(k.failed)
	k.cfg.Logger.Error(k.cfg.Name+" failed, the process has to end", slog.Any("error", cause))
	k.cfg.OnFatal(err)
	return err
}

// fullPeriod is the maximum age of the measurement that Full uses. A fast load writes hundreds of megabytes per
// second.
const fullPeriod = 50 * time.Millisecond

// Full reports whether the disk is nearly full. The caller should then reject writes that make the store grow. Writes
// still work.
func (k *Keeper) Full() bool {
	if !k.closing.Load() && time.Now().UnixNano()-k.measured.Load() > int64(fullPeriod) {
		_ = k.measure() // watch logs its errors
	}
	return k.full.Load()
}

// Left returns how many bytes may be written before less than StopBytes and ReserveBytes together is free. It is
// negative if less is free already.
func (k *Keeper) Left() int64 {
	k.Full() // updates ReserveBytes if it is older than fullPeriod
	free, err := k.cfg.FreeBytes(k.cfg.Dir)
	if err != nil {
		free = 0
	}
	return int64(free) - int64(k.cfg.StopBytes+k.reserve.Load())
}

// Spares reports whether work that frees space may write. The bytes in lasting stay on the disk until later work frees
// them, those in temporary only for a moment. Such work may use the reserve down to half of StopBytes for a moment,
// because otherwise the space would never be freed. But the Keeper fails if less than StopBytes stays free.
func (k *Keeper) Spares(lasting, temporary uint64) bool {
	free, stop := k.FreeBytes(), k.cfg.StopBytes
	return free >= stop/2+lasting+temporary && (lasting == 0 || free >= stop+lasting)
}

// Failed returns a channel that is closed when the Keeper fails. A caller that waits for Badger must then give up,
// because Badger may hang forever.
func (k *Keeper) Failed() <-chan struct{} { return k.failed }

// FreeBytes returns the free space at the last measurement, which is at most LookEvery old.
func (k *Keeper) FreeBytes() uint64 { return k.free.Load() }

const (
	// settleLooks is how long less than StopBytes may be free, as a multiple of LookEvery. A compaction soon frees
	// the space that it has used.
	settleLooks = 5
	// settlePoll is the interval at which free space is measured meanwhile.
	settlePoll = 10 * time.Millisecond
)

// Room waits until size more bytes can be written with StopBytes left free. If compactions don't free the space in
// time, the Keeper fails. It fails at once if less than half of StopBytes would be left.
func (k *Keeper) Room(size int64) error {
	for waited := new(sleep.Stopwatch); ; {
		if err := k.measure(); err != nil {
			return err
		}
		free, need, stop := k.FreeBytes(), uint64(size), k.cfg.StopBytes
		switch {
		case free >= need+stop:
			return nil
		case free < need+stop/2 || waited.Read(k.cfg.LookEvery) > settleLooks*k.cfg.LookEvery:
			return k.Fail(k.noSpace())
		}
		select {
		case <-time.After(settlePoll):
		case <-k.closed:
			return ErrClosed
		case <-k.failed:
			return k.Err()
		}
	}
}

// measure measures the free space and updates Full.
func (k *Keeper) measure() error {
	free, err := k.cfg.FreeBytes(k.cfg.Dir)
	if err != nil {
		return err
	}
	k.free.Store(free)
	if k.cfg.ReserveBytes != nil {
		k.reserve.Store(k.cfg.ReserveBytes())
	}
	k.measured.Store(time.Now().UnixNano())
	floor := max(k.cfg.MinFreeBytes, 3*k.reserve.Load())
	switch {
	case free < floor:
		if !k.full.Swap(true) {
			k.cfg.Logger.Error("disk nearly full: growth is refused until space is freed",
				slog.Uint64("free_bytes", free), slog.Uint64("min_free_bytes", floor))
		}
	case free >= floor+k.cfg.SpareBytes:
		if k.full.Swap(false) {
			k.cfg.Logger.Info("disk has room again", slog.Uint64("free_bytes", free))
		}
	}
	return nil
}

func (k *Keeper) noSpace() error {
	return fmt.Errorf("%w: %s has %d MiB free and needs %d MiB: free some space or grow the volume, then start again",
		ErrNoSpace, k.cfg.Dir, k.FreeBytes()>>20, k.cfg.StopBytes>>20)
}

// watch measures the free space and detects hanging writes. It runs until the databases are closed, because Close
// also waits for writes.
//
// A write that was in progress while the process was paused looks as old as the pause. So a write counts as hanging only
// for the time in which this loop has run too.
func (k *Keeper) watch() {
	var awake sleep.Stopwatch
	moved := make([]time.Duration, len(k.databases)) // the reading of awake when each database last made progress
	for {
		pause := k.cfg.LookEvery
		if k.full.Load() {
			pause = min(pause, fullPeriod)
		}
		select {
		case <-k.closed:
			return
		case <-k.failed:
			k.stop()
			return
		case <-time.After(pause):
		}
		now := awake.Read(2 * k.cfg.LookEvery)
		for i, d := range k.databases {
			_, still := d.Pending()
			if moved[i] = max(moved[i], now-still); now-moved[i] > k.cfg.StallTimeout {
				_ = k.Fail(fmt.Errorf("%w: %s has made no progress for %v", ErrStalled, d.cfg.Name, still.Round(time.Millisecond)))
			}
		}
		if err := k.Room(0); err != nil && !errors.Is(err, ErrClosed) && k.Err() == nil {
			k.cfg.Logger.Warn("measure free disk space", slog.Any("error", err))
		}
	}
}

// Close ends the tasks, waits for the calls in progress, and closes the databases in the order in which they were
// added. It is idempotent.
//
// After a failure Close does not wait. It leaves the databases open, for the next start to recover, and returns the
// failure. Closing them would write, and could hang on a full or failing disk.
func (k *Keeper) Close() error {
	k.closeOnce.Do(func() {
		k.closing.Store(true)
		k.stop()
		ended := make(chan struct{})
		go func() {
			k.tasks.Wait()
			close(ended)
		}()
		select {
		case <-ended:
		case <-k.failed:
		}
		var errs []error
		for _, d := range k.databases {
			errs = append(errs, d.close())
		}
		close(k.closed)
		k.watching.Wait()
		if k.closeErr = k.Err(); k.closeErr == nil {
			k.closeErr = errors.Join(errs...)
		}
	})
	return k.closeErr
}
