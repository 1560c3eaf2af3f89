package schedule

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/internal/manifest"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/archive"
	"github.com/settkv/sett/snapshot/target"
)

// Store is the part of a node that a Schedule needs.
type Store interface {
	// ClusterID returns "" until the node has joined a cluster.
	ClusterID() string
	// Now returns the cluster's time, so that a wrong clock on this node deletes no backups.
	Now() time.Time
	// OnDuty reports whether this node makes the backup with that number.
	OnDuty(ctx context.Context, number uint64) bool
	// Backup reads all data from this node. The caller closes the backup.
	Backup(ctx context.Context) (kv.Backup, error)
	// Manifest returns the times, users and settings of an open result of Backup.
	Manifest(b kv.Backup) (manifest.Manifest, error)
}

// Config configures a Schedule. The fields up to Keep are required.
type Config struct {
	Target  target.Target
	Store   Store
	History History
	Logger  *slog.Logger
	// Keys returns the keys for the next file, or nil to leave that plain.
	Keys func() *backup.Secret
	// Interval is the time between two backups. Intervals are aligned: daily ones begin at midnight UTC.
	Interval time.Duration
	// A backup is deleted if there are Keep newer ones and it is older than KeepFor.
	Keep    int
	KeepFor time.Duration
	// ChangesInterval, if not 0, is how often the leader saves the changes in History.
	ChangesInterval time.Duration
	// Metered is set if the target charges for requests and downloads. Checks then read known files again more slowly.
	Metered bool
}

// stallTimeout is how long a transfer to or from the target may make no progress.
const stallTimeout = 5 * time.Minute

// Schedule makes backups until it is closed.
type Schedule struct {
	cfg    Config
	done   time.Time // beginning of the last interval whose backup is verified
	cancel context.CancelFunc
	runner sync.WaitGroup

	oneFull  sync.Mutex                   // held while a full backup is made and verified
	unpruned atomic.Pointer[archive.File] // a verified full backup, until the older files are deleted

	verified, saved atomic.Int64
	failures, gaps  atomic.Uint64

	checker *archive.Checker
	chain   chain
	// The journalist receives from saveSoon and flushes, and the inspector from checkSoon and orders.
	saveSoon, checkSoon chan struct{}
	flushes             chan chan<- error
	orders              chan chan<- ordered
}

// Open starts a schedule. The first backup is due at once.
func Open(cfg Config) *Schedule {
	ctx, cancel := context.WithCancel(context.Background())
	s := &Schedule{
		cfg: cfg, cancel: cancel, checker: archive.NewChecker(budgetOf(cfg)),
		saveSoon: make(chan struct{}, 1), checkSoon: make(chan struct{}, 1),
		flushes: make(chan chan<- error), orders: make(chan chan<- ordered),
	}
	s.runner.Go(func() { s.run(ctx) })
	s.runner.Go(func() { (&inspector{Schedule: s}).run(ctx) })
	s.runner.Go(func() { (&journalist{Schedule: s, release: func() {}}).run(ctx) })
	return s
}

// Close stops the schedule and waits for it. A backup in progress is aborted. A leader saves the last changes first.
func (s *Schedule) Close() {
	s.cancel()
	s.runner.Wait()
}

// LastVerified returns the Unix time at which this node last verified a backup at the target, or 0 if it never has.
func (s *Schedule) LastVerified() int64 { return s.verified.Load() }

// Failures returns how many attempts of this node have failed.
func (s *Schedule) Failures() uint64 { return s.failures.Load() }

// LastSaved returns the last Unix time at which this node, as the leader, had all earlier changes at the target, or 0.
func (s *Schedule) LastSaved() int64 { return s.saved.Load() }

// Failing reports whether this node leads, and the target is behind or fails its check.
func (s *Schedule) Failing() bool { return s.State().Warning != "" }

// Gaps returns how often this node has begun a full backup because it could not continue the saved changes.
func (s *Schedule) Gaps() uint64 { return s.gaps.Load() }

// retryPause returns the time between two attempts at a full backup.
func (s *Schedule) retryPause() time.Duration { return min(s.cfg.Interval/10, time.Hour) }

func (s *Schedule) run(ctx context.Context) {
	pollInterval := min(time.Minute, s.cfg.Interval/10)
	for pause := pollInterval; wait.For(ctx, pause); {
		pause = pollInterval
		if err := s.poll(ctx); err != nil && ctx.Err() == nil {
			s.failures.Add(1)
			pause = s.retryPause()
			s.cfg.Logger.Error("could not make a backup and verify it", "error", err, "next_attempt_in", pause)
		}
		if f := s.unpruned.Swap(nil); f != nil {
			if err := s.prune(ctx, *f); err != nil && ctx.Err() == nil {
				s.cfg.Logger.Warn("could not delete an old backup; the next run retries", "error", err)
			}
		}
	}
}

// poll makes and verifies the backup of the current interval if this node is on duty and has not done so yet.
func (s *Schedule) poll(ctx context.Context) error {
	now, id := s.cfg.Store.Now().UTC(), s.cfg.Store.ClusterID()
	due := now.Truncate(s.cfg.Interval).Truncate(time.Second) // names have no fractions
	if id == "" || due.Equal(s.done) || !s.cfg.Store.OnDuty(ctx, uint64(due.UnixNano())/uint64(s.cfg.Interval)) {
		return nil
	}
	s.oneFull.Lock()
	defer s.oneFull.Unlock()
	ctx, t, end := s.beginLong(ctx)
	defer end()
	fulls, err := t.Fulls(ctx)
	if err != nil {
		return err
	}
	t.Progress()
	// The file may exist already: another node made it, or this one could not verify it.
	var current archive.File
	fulls = slices.DeleteFunc(fulls, func(f archive.File) bool {
		return f.Time.Before(due) || !f.Time.Before(due.Add(s.cfg.Interval))
	})
	if len(fulls) > 0 {
		current = fulls[len(fulls)-1]
	} else {
		current, err = s.saveFull(ctx, t, fulls)
	}
	if err == nil {
		_, err = s.verifyFull(ctx, t, current)
	}
	if err != nil && !errors.Is(err, archive.ErrNoReceipt) && !errors.Is(err, archive.ErrOtherKeys) {
		return err
	}
	s.done = due // the leader replaces a file that this node can't vouch for
	return nil
}

// makeFull saves a full backup and verifies it. If the target has unverified, it verifies that in place of a new one.
// After an error it returns the file for the next attempt, which may be zero.
func (s *Schedule) makeFull(ctx context.Context, unverified archive.File) (archive.File, kv.Revision, error) {
	s.oneFull.Lock()
	defer s.oneFull.Unlock()
	ctx, t, end := s.beginLong(ctx)
	defer end()
	full := unverified
	fulls, err := t.Fulls(ctx)
	listed := slices.ContainsFunc(fulls, func(f archive.File) bool { return f.Name() == full.Name() })
	if err == nil && (!listed || s.cfg.Store.Now().Sub(full.Time) > s.cfg.Interval) {
		full, err = s.saveFull(ctx, t, fulls)
	}
	if err != nil {
		return full, 0, err
	}
	rev, err := s.verifyFull(ctx, t, full)
	if archive.Broken(err) {
		full = archive.File{}
	}
	return full, rev, err
}

// saveFull makes a full backup. Its name has a time before its revision was read. fulls are those at the target.
// The caller holds oneFull.
func (s *Schedule) saveFull(ctx context.Context, t *transfer, fulls []archive.File) (archive.File, error) {
	now := s.cfg.Store.Now()
	second := now.Truncate(time.Second)
	// The name must follow the others. After a crash, the cluster clock can be some seconds behind the newest one.
	const maxSetback = 15 * time.Second
	for _, f := range fulls {
		if !f.Time.Before(second) && f.Time.Sub(now) < maxSetback {
			second = f.Time.Add(time.Second)
		}
	}
	if second.After(now) {
		wait.For(ctx, second.Sub(now))
	}
	b, err := s.cfg.Store.Backup(ctx)
	if err != nil {
		return archive.File{}, fmt.Errorf("read the data: %w", err)
	}
	defer b.Close()
	m, err := s.cfg.Store.Manifest(b)
	if err != nil {
		return archive.File{}, fmt.Errorf("read the data: %w", err)
	}
	return t.save(ctx, archive.File{Time: second}, manifest.Backup{Backup: b, Manifest: m})
}

// verifyFull verifies a full backup, and lets run delete the files that it makes unnecessary.
func (s *Schedule) verifyFull(ctx context.Context, t *transfer, f archive.File) (kv.Revision, error) {
	header, err := s.verify(ctx, t, f)
	if err != nil {
		return 0, err
	}
	s.verified.Store(time.Now().Unix())
	s.cfg.Logger.Info("verified the newest backup at the target", "file", f.Name(), "revision", header.Revision, "made_by", header.Node)
	s.unpruned.Store(&f)
	return header.Revision, nil
}
