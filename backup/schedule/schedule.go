package schedule

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/backup/target"
	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/internal/storage/archive"
	"github.com/settkv/sett/kv"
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
}

// Config configures a Schedule. The fields up to Keep are required.
type Config struct {
	Target target.Target
	Store  Store
	Logger *slog.Logger
	// Interval is the time between two backups. Intervals are aligned: daily ones begin at midnight UTC.
	Interval time.Duration
	// A backup is deleted if there are Keep newer ones and it is older than KeepFor.
	Keep    int
	KeepFor time.Duration
	// Secret, if not nil, encrypts all files.
	Secret *backup.Secret
	// ChangesInterval, if not 0, is how often the leader saves the changes in History.
	ChangesInterval time.Duration
	History         History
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
	own      stored                       // the last full backup that this node has made
	unpruned atomic.Pointer[archive.File] // a verified full backup, until the older files are deleted

	verified, saved atomic.Int64
	failures, gaps  atomic.Uint64
	failing         atomic.Bool
}

// Open starts a schedule. The first backup is due at once.
func Open(cfg Config) *Schedule {
	ctx, cancel := context.WithCancel(context.Background())
	s := &Schedule{cfg: cfg, cancel: cancel}
	s.runner.Go(func() { s.run(ctx) })
	if cfg.ChangesInterval > 0 {
		s.runner.Go(func() { (&journalist{Schedule: s, release: func() {}}).run(ctx) })
	}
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

// Failing reports whether this node leads, and its last attempt to save the changes has failed.
func (s *Schedule) Failing() bool { return s.failing.Load() }

// Gaps returns how often this node has begun a full backup because it could not continue the saved changes.
func (s *Schedule) Gaps() uint64 { return s.gaps.Load() }

// retryPause returns the time between two attempts at a full backup.
func (s *Schedule) retryPause() time.Duration { return min(s.cfg.Interval/10, time.Hour) }

func (s *Schedule) run(ctx context.Context) {
	pollInterval := min(time.Minute, s.cfg.Interval/10)
	for pause := pollInterval; sleep.For(ctx, pause); {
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
	ctx, t, end := s.begin(ctx, stallTimeout)
	defer end()
	fulls, err := t.Fulls(ctx)
	if err != nil {
		return err
	}
	t.progress()
	// The file may exist already: another node made it, or this one could not verify it.
	var current stored
	switch i := slices.IndexFunc(fulls, func(f archive.File) bool { return !f.Time.Before(due) && f.Time.Before(due.Add(s.cfg.Interval)) }); {
	case i >= 0 && fulls[i].Name() == s.own.Name():
		current = s.own
	case i >= 0:
		current.File = fulls[i]
	default:
		current, err = s.saveFull(ctx, t)
	}
	if err == nil && current.verifiable() {
		err = s.verifyFull(ctx, t, current)
	}
	if err == nil {
		s.done = due
	}
	return err
}

// saveFull makes a full backup. Its name has a time before its revision was read. The caller holds oneFull.
func (s *Schedule) saveFull(ctx context.Context, t *transfer) (stored, error) {
	f := archive.File{Time: s.cfg.Store.Now()}
	b, err := s.cfg.Store.Backup(ctx)
	if err != nil {
		return stored{}, fmt.Errorf("read the data: %w", err)
	}
	defer b.Close()
	s.own, err = t.save(ctx, f, b)
	return s.own, err
}

// verifyFull verifies a full backup, and lets run delete the files that it makes unnecessary.
func (s *Schedule) verifyFull(ctx context.Context, t *transfer, f stored) error {
	header, err := t.verify(ctx, f)
	if err != nil {
		return err
	}
	s.verified.Store(time.Now().Unix())
	s.cfg.Logger.Info("verified the newest backup at the target", "file", f.Name(), "revision", header.Revision, "made_by", header.Node)
	s.unpruned.Store(&f.File)
	return nil
}
