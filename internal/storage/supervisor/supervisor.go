package supervisor

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/internal/wait"
)

var (
	// ErrFailed is matched by every error that is returned after a Supervisor has failed. Such errors also match the
	// cause. No write is acknowledged any more, and the process must exit.
	ErrFailed = errors.New("the store has failed and accepts no more writes")

	// ErrStalled is the cause of the failure if a write made no progress for longer than StallTimeout.
	ErrStalled = errors.New("a write has stalled")

	// ErrClosed is returned by calls that come after Close.
	ErrClosed = errors.New("the database is closed")
)

// Config configures a Supervisor.
type Config struct {
	// Name of the store, for errors and the log.
	Name string

	// OnFatal is called once, with the first error, in the goroutine where the error occurred. The caller may hold
	// locks, so OnFatal must not block.
	OnFatal func(error)

	// StallTimeout is how long the writes of a database may make no progress before the Supervisor fails.
	StallTimeout time.Duration

	// PollInterval is the interval at which the Supervisor checks writes, free space and value logs.
	PollInterval time.Duration

	// Dir is a directory on the disk that holds the databases. FreeBytes returns the free space of that disk.
	Dir       string
	FreeBytes func(dir string) (uint64, error)

	// StopBytes is the free space below which the Supervisor fails.
	//
	// Invariant (space for compaction): a compaction that runs out of disk space stops the node.
	// Compactions may use half of StopBytes for a short time.
	StopBytes uint64

	// ReserveBytes, if not nil, returns the additional space that compactions and merges need.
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

// Supervisor watches the open databases of one store, collects their value logs, and closes them in order.
//
// Invariant (first error is final): the first error of a database, a write that hangs, or free space below StopBytes
// makes the Supervisor fail permanently. Badger acknowledges writes after an error and loses them at the next start.
//
// A Supervisor is safe for concurrent use, also after Close.
type Supervisor struct {
	cfg       Config
	databases []*Database // not changed after Start

	cause  atomic.Pointer[error]
	failed chan struct{} // closed after cause is set

	free     atomic.Uint64 // at the last measurement
	reserve  atomic.Uint64 // ReserveBytes at the last measurement
	full     atomic.Bool
	measured atomic.Int64 // time of the last measurement, in UnixNano

	briefs atomic.Uint64 // twice the ended calls of Brief, plus one during a call

	closing   atomic.Bool
	stop      context.CancelFunc // ends the tasks
	tasks     sync.WaitGroup
	watching  sync.WaitGroup
	closed    chan struct{} // closed after all databases are closed
	closeOnce sync.Once
	closeErr  error
}

// New measures the free space and returns an error that matches ErrNoSpace if it is below StopBytes: then not
// even a recovery open may run. New starts no goroutine, so Close need not be called if a later step of the
// open fails.
func New(cfg Config) (*Supervisor, error) {
	s := &Supervisor{cfg: cfg, failed: make(chan struct{}), closed: make(chan struct{}), stop: func() {}}
	if err := s.measure(); err != nil {
		return nil, err
	}
	if s.FreeBytes() < cfg.StopBytes {
		return nil, s.noSpace()
	}
	return s, nil
}

// Start starts to watch the databases that were added, and to collect their value logs. It runs each task in a
// goroutine that Close waits for. Close and a failure cancel the context of the tasks. If a task returns an error
// before that, the Supervisor fails.
func (s *Supervisor) Start(tasks ...func(context.Context) error) {
	ctx, stop := context.WithCancel(context.Background())
	s.stop = stop
	s.watching.Go(s.watch)
	if s.cfg.CollectEvery > 0 {
		tasks = append(tasks, s.collect)
	}
	for _, task := range tasks {
		s.tasks.Go(func() {
			if err := task(ctx); err != nil && !s.closing.Load() {
				_ = s.Fail(err)
			}
		})
	}
}

// Err returns nil, or the error that made the Supervisor fail. That error also matches ErrFailed.
func (s *Supervisor) Err() error {
	if p := s.cause.Load(); p != nil {
		return *p
	}
	return nil
}

// Fail makes the Supervisor fail with the given cause, unless it has already failed. It returns the same error as Err.
func (s *Supervisor) Fail(cause error) error {
	err := fmt.Errorf("%s: %w: %w", s.cfg.Name, ErrFailed, cause)
	if !s.cause.CompareAndSwap(nil, &err) {
		return s.Err()
	}
	close(s.failed)
	s.cfg.Logger.Error(s.cfg.Name+" failed; the process must exit", slog.Any("error", cause))
	s.cfg.OnFatal(err)
	return err
}

// fullPeriod is the maximum age of the measurement that Full uses. A fast load writes hundreds of megabytes per
// second.
const fullPeriod = 50 * time.Millisecond

// Full reports whether the disk is nearly full. The caller should then reject writes that make the store grow. Writes
// still work.
func (s *Supervisor) Full() bool {
	if !s.closing.Load() && time.Now().UnixNano()-s.measured.Load() > int64(fullPeriod) {
		_ = s.measure() // watch logs its errors
	}
	return s.full.Load()
}

// plentyBytes is far more than a disk loses within fullPeriod. With so much space, Available and AwaitSpace save
// their system calls.
const plentyBytes = 8 << 30

// Available returns how many bytes may be written before less than StopBytes and ReserveBytes together is free. It is
// negative if less is free already.
func (s *Supervisor) Available() int64 {
	s.Full() // updates ReserveBytes if it is older than fullPeriod
	kept := int64(s.cfg.StopBytes + s.reserve.Load())
	if recent := int64(s.FreeBytes()) - kept; recent > plentyBytes {
		return recent
	}
	return int64(s.freeNow()) - kept
}

// Affords reports whether so many bytes can be written without making the disk nearly full.
func (s *Supervisor) Affords(bytes uint64) bool { return s.freeNow() >= s.floor()+bytes }

// floor returns the free space below which the disk is nearly full.
func (s *Supervisor) floor() uint64 { return max(s.cfg.MinFreeBytes, 3*s.reserve.Load()) }

// freeNow returns the free space, or 0 if it can't be measured.
func (s *Supervisor) freeNow() uint64 {
	free, err := s.cfg.FreeBytes(s.cfg.Dir)
	if err != nil {
		return 0
	}
	return free
}

// FitsCleanup reports whether there is enough free space for work that will itself free space. The work writes lasting
// bytes, which stay until later work frees them, and temporary bytes, which it frees at once. It may briefly take the
// free space down to half of StopBytes, because otherwise a nearly full disk could never be cleaned up. The lasting
// bytes must leave StopBytes free, or the Supervisor would fail.
func (s *Supervisor) FitsCleanup(lasting, temporary uint64) bool {
	free, stop := s.freeNow(), s.cfg.StopBytes
	return free >= stop/2+lasting+temporary && (lasting == 0 || free >= stop+lasting)
}

// Await calls f in a goroutine and returns its error. If the Supervisor fails first, Await returns that failure and
// leaves f running, because Badger may then hang forever.
func (s *Supervisor) Await(f func() error) error {
	done := make(chan error, 1)
	go func() { done <- f() }()
	select {
	case err := <-done:
		return err
	case <-s.failed:
		return s.Err()
	}
}

// briefTimeout replaces a longer StallTimeout for Brief.
const briefTimeout = 10 * time.Second

// Brief calls f, a write that waits for nothing but the disk. So it counts as hanging sooner than a write of a
// database, which may wait for compactions. Calls must not overlap.
func (s *Supervisor) Brief(f func() error) error {
	s.briefs.Add(1)
	defer s.briefs.Add(1)
	return f()
}

// FreeBytes returns the free space at the last measurement, which is at most PollInterval old.
func (s *Supervisor) FreeBytes() uint64 { return s.free.Load() }

const (
	// lowSpacePolls is how long less than StopBytes may be free, as a multiple of PollInterval. A compaction soon frees
	// the space that it has used.
	lowSpacePolls = 5
	// lowSpaceInterval is the interval at which free space is measured meanwhile.
	lowSpaceInterval = 10 * time.Millisecond
)

// AwaitSpace waits until size more bytes can be written with StopBytes left free. If compactions don't free the space in
// time, the Supervisor fails. It fails at once if less than half of StopBytes would be left. With a size of 0, it
// always measures.
func (s *Supervisor) AwaitSpace(size int64) error {
	if size > 0 && !s.Full() && s.FreeBytes() > uint64(size)+s.cfg.StopBytes+plentyBytes {
		return nil
	}
	for waited := new(wait.Stopwatch); ; {
		if err := s.measure(); err != nil {
			return err
		}
		free, need, stop := s.FreeBytes(), uint64(size), s.cfg.StopBytes
		switch {
		case free >= need+stop:
			return nil
		case free < need+stop/2 || waited.Read(s.cfg.PollInterval) > lowSpacePolls*s.cfg.PollInterval:
			return s.Fail(s.noSpace())
		}
		select {
		case <-time.After(lowSpaceInterval):
		case <-s.closed:
			return ErrClosed
		case <-s.failed:
			return s.Err()
		}
	}
}

// measure measures the free space and updates Full.
func (s *Supervisor) measure() error {
	free, err := s.cfg.FreeBytes(s.cfg.Dir)
	if err != nil {
		return err
	}
	s.free.Store(free)
	if s.cfg.ReserveBytes != nil {
		s.reserve.Store(s.cfg.ReserveBytes())
	}
	s.measured.Store(time.Now().UnixNano())
	floor := s.floor()
	switch {
	case free < floor:
		if !s.full.Swap(true) {
			s.cfg.Logger.Error("disk nearly full: writes that add data are rejected until space is freed",
				slog.Uint64("free_bytes", free), slog.Uint64("min_free_bytes", floor))
		}
	case free >= floor+s.cfg.SpareBytes:
		if s.full.Swap(false) {
			s.cfg.Logger.Info("disk has enough free space again", slog.Uint64("free_bytes", free))
		}
	}
	return nil
}

func (s *Supervisor) noSpace() error {
	return fmt.Errorf("%w: %s has %d MiB free and needs %d MiB: free some space or grow the volume, then start again",
		dbdir.ErrNoSpace, s.cfg.Dir, s.FreeBytes()>>20, s.cfg.StopBytes>>20)
}

// watch measures the free space and detects hanging writes. It runs until the databases are closed, because Close
// also waits for writes.
//
// If the process is paused during a write, the write seems to hang for the length of the pause. So only the time in
// which this loop was running counts towards StallTimeout.
func (s *Supervisor) watch() {
	var awake wait.Stopwatch
	moved := make([]time.Duration, len(s.databases)) // the reading of awake when each database last made progress
	var briefs uint64
	var briefMoved time.Duration
	for {
		pause := s.cfg.PollInterval
		if s.full.Load() {
			pause = min(pause, fullPeriod)
		}
		select {
		case <-s.closed:
			return
		case <-s.failed:
			s.stop()
			return
		case <-time.After(pause):
		}
		now := awake.Read(2 * s.cfg.PollInterval)
		if n := s.briefs.Load(); n != briefs || n%2 == 0 {
			briefs, briefMoved = n, now
		} else if still := now - briefMoved; still > min(briefTimeout, s.cfg.StallTimeout) {
			_ = s.Fail(fmt.Errorf("%w: the disk has made no progress for %v", ErrStalled, still.Round(time.Millisecond)))
		}
		for i, d := range s.databases {
			_, still := d.Pending()
			if moved[i] = max(moved[i], now-still); now-moved[i] > s.cfg.StallTimeout {
				_ = s.Fail(fmt.Errorf("%w: %s has made no progress for %v", ErrStalled, d.cfg.Name, still.Round(time.Millisecond)))
			}
		}
		if err := s.AwaitSpace(0); err != nil && !errors.Is(err, ErrClosed) && s.Err() == nil {
			s.cfg.Logger.Warn("could not measure free disk space", slog.Any("error", err))
		}
	}
}

// Close ends the tasks, waits for the calls in progress, and closes the databases in the order in which they were
// added. It is idempotent.
//
// After a failure Close does not wait. It leaves the databases open, for the next start to recover, and returns the
// failure. Closing them would write, and could hang on a full or failing disk.
// It would also record a replay position behind misplaced entries.
func (s *Supervisor) Close() error {
	s.closeOnce.Do(func() {
		s.closing.Store(true)
		s.stop()
		_ = s.Await(func() error { // a failure is returned below
			s.tasks.Wait()
			return nil
		})
		var errs []error
		for _, d := range s.databases {
			errs = append(errs, d.close())
		}
		close(s.closed)
		s.watching.Wait()
		if s.closeErr = s.Err(); s.closeErr == nil {
			s.closeErr = errors.Join(errs...)
		}
	})
	return s.closeErr
}
