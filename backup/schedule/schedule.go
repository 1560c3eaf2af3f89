package schedule

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/backup/target"
	"github.com/settkv/sett/internal/base/sleep"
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

// Config configures a Schedule. All fields but KeepFor are required.
type Config struct {
	Target target.Target
	Store  Store
	Logger *slog.Logger
	// Interval is the time between two backups. Intervals are aligned: daily ones begin at midnight UTC.
	Interval time.Duration
	// A backup is deleted if there are Keep newer ones and it is older than KeepFor.
	Keep    int
	KeepFor time.Duration
}

// stallTimeout is how long a transfer to or from the target may make no progress.
const stallTimeout = 5 * time.Minute

// Schedule makes backups until it is closed.
type Schedule struct {
	cfg    Config
	done   time.Time // beginning of the last interval whose backup is verified
	cancel context.CancelFunc
	runner sync.WaitGroup

	verified atomic.Int64
	failures atomic.Uint64
}

// Open starts a schedule. The first backup is due at once.
func Open(cfg Config) *Schedule {
	ctx, cancel := context.WithCancel(context.Background())
	s := &Schedule{cfg: cfg, cancel: cancel}
	s.runner.Go(func() { s.run(ctx) })
	return s
}

// Close stops the schedule and waits for it. A backup in progress is aborted.
func (s *Schedule) Close() {
	s.cancel()
	s.runner.Wait()
}

// LastVerified returns the Unix time at which this node last verified a backup at the target, or 0 if it never has.
func (s *Schedule) LastVerified() int64 { return s.verified.Load() }

// Failures returns how many attempts of this node have failed.
func (s *Schedule) Failures() uint64 { return s.failures.Load() }

func (s *Schedule) run(ctx context.Context) {
	pollInterval := min(time.Minute, s.cfg.Interval/10)
	for pause := pollInterval; sleep.For(ctx, pause); {
		pause = pollInterval
		if err := s.poll(ctx); err != nil && ctx.Err() == nil {
			s.failures.Add(1)
			pause = min(s.cfg.Interval/10, time.Hour)
			s.cfg.Logger.Error("could not make a backup and verify it", "error", err, "next_attempt_in", pause)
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
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stall := time.AfterFunc(stallTimeout, func() {
		cancel(fmt.Errorf("the backup target made no progress for %v; check the target and the network", stallTimeout))
	})
	defer stall.Stop()
	progress := func() { stall.Reset(stallTimeout) }

	series := series("sett-" + id + "-")
	names, err := s.cfg.Target.List(ctx, string(series))
	if err != nil {
		return fmt.Errorf("list backups: %w", err)
	}
	progress()
	files := series.files(names)
	// The file may exist already: another node made it, or this one could not verify it.
	i := slices.IndexFunc(files, func(f file) bool { return !f.at.Before(due) && f.at.Before(due.Add(s.cfg.Interval)) })
	if i < 0 {
		i, files = len(files), append(files, series.file(now))
		if err := s.save(ctx, files[i].name, progress); err != nil {
			return fmt.Errorf("save %s: %w", files[i].name, err)
		}
	}
	current := files[i]
	header, err := s.verify(ctx, current.name, progress)
	if err != nil {
		return fmt.Errorf("verify %s: %w", current.name, err)
	}
	s.done = due
	s.verified.Store(time.Now().Unix())
	s.cfg.Logger.Info("verified the newest backup at the target", "file", current.name, "revision", header.Revision, "made_by", header.Node)
	for _, f := range expired(slices.Delete(files, i, i+1), now, s.cfg) {
		if err := s.cfg.Target.Delete(ctx, f.name); err != nil {
			s.cfg.Logger.Warn("could not delete an old backup; the next run retries", "file", f.name, "error", err)
			break
		}
		progress()
	}
	return nil
}

func (s *Schedule) save(ctx context.Context, name string, progress func()) error {
	b, err := s.cfg.Store.Backup(ctx)
	if err != nil {
		return err
	}
	defer b.Close()
	return s.cfg.Target.Put(ctx, name, func(w io.Writer) error {
		_, err := backup.WriteCompressed(writer{w, progress}, b)
		return err
	})
}

// verify reads a file from the target. If the file is corrupt, verify deletes it, so that the next attempt makes another one.
// If the file can't be read, or a newer version has written it, it stays.
func (s *Schedule) verify(ctx context.Context, name string, progress func()) (kv.BackupHeader, error) {
	f, err := s.cfg.Target.Open(ctx, name)
	if err != nil {
		return kv.BackupHeader{}, err
	}
	defer f.Close()
	r := &reader{r: f, progress: progress}
	h, err := read(r)
	if err == nil || r.err != nil || errors.Is(err, kv.ErrUnknownVersion) {
		return h, cmp.Or(r.err, err)
	}
	err = fmt.Errorf("the target returned a corrupt file: %w", err)
	return h, errors.Join(err, s.cfg.Target.Delete(ctx, name))
}

// read reads a backup to its end, which verifies it.
func read(r io.Reader) (kv.BackupHeader, error) {
	plain, err := backup.Unwrap(r, nil)
	if err != nil {
		return kv.BackupHeader{}, err
	}
	defer plain.Close()
	b, err := backup.NewReader(plain)
	if err != nil {
		return kv.BackupHeader{}, err
	}
	for b.Next() {
		continue
	}
	return b.Header(), b.Err()
}

// writer reports progress after each write.
type writer struct {
	w        io.Writer
	progress func()
}

func (w writer) Write(p []byte) (int, error) {
	n, err := w.w.Write(p)
	w.progress()
	return n, err
}

// reader reports progress after each read, and records any error other than io.EOF.
type reader struct {
	r        io.Reader
	progress func()
	err      error
}

func (r *reader) Read(p []byte) (int, error) {
	n, err := r.r.Read(p)
	if n > 0 {
		r.progress()
	}
	if err != nil && !errors.Is(err, io.EOF) {
		r.err = err
	}
	return n, err
}

const (
	// The names of the files of one cluster sort by time.
	timeFormat = "20060102T150405Z"
	suffix     = ".backup"
)

// series is the name prefix of all backups of one cluster.
type series string

// file is a backup at the target.
type file struct {
	name string
	at   time.Time
}

func (s series) file(at time.Time) file {
	at = at.Truncate(time.Second)
	return file{name: string(s) + at.Format(timeFormat) + suffix, at: at}
}

// files returns the backups among the names, oldest first. It ignores names of another form, which are not ours to delete.
func (s series) files(names []string) []file {
	var out []file
	for _, name := range names {
		at, err := time.Parse(timeFormat, strings.TrimSuffix(strings.TrimPrefix(name, string(s)), suffix))
		if f := s.file(at); err == nil && f.name == name {
			out = append(out, f)
		}
	}
	slices.SortFunc(out, func(a, b file) int { return a.at.Compare(b.at) })
	return out
}

// expired returns the files to delete. others are all files except the one just verified, oldest first.
func expired(others []file, now time.Time, cfg Config) []file {
	n := max(0, len(others)+1-cfg.Keep)
	for n > 0 && now.Sub(others[n-1].at) <= cfg.KeepFor {
		n--
	}
	return others[:n]
}
