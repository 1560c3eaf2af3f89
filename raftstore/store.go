package raftstore

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	badger "github.com/dgraph-io/badger/v2"
	"github.com/hashicorp/raft"

	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/internal/storage/supervisor"
)

// Store stores the log, term and vote of one Raft server. All methods are safe for concurrent use, also after Close.
type Store struct {
	cfg        Config
	supervisor *supervisor.Supervisor
	logDB      *database
	stabDB     *database
	logs       *logStore
	stable     *stableStore
}

// Open opens the store in cfg.Dir, creates it if there is none, and recovers it after any crash. It blocks while it
// replays both databases (well below a second) and reads the keys of the log (about four million a second).
//
// An error that matches ErrHole or ErrCorrupt means that acknowledged entries or votes are lost, or may be lost because
// files are corrupt. The node must then come back as a new server. I/O errors never match them. dbdir.ErrNoSpace means
// that disk space must be freed first.
func Open(cfg Config) (*Store, error) {
	s, err := open(cfg.withDefaults())
	if err != nil {
		return nil, fmt.Errorf("open raft store: %w", err)
	}
	return s, nil
}

func open(cfg Config) (*Store, error) {
	if err := makeDir(cfg.Dir); err != nil {
		return nil, err
	}
	watcher, err := supervisor.New(cfg.supervisor())
	if err != nil {
		return nil, err
	}
	s := &Store{
		cfg:        cfg,
		supervisor: watcher,
		logDB:      newDatabase(watcher, "log", cfg.logOptions(), cfg),
		stabDB:     newDatabase(watcher, "stable", cfg.stableOptions(), cfg),
	}
	s.logs = &logStore{supervisor: watcher, db: s.logDB, cache: &cache{limit: cfg.CacheBytes}, phase: cfg.Phase}
	s.stable = &stableStore{db: s.stabDB, path: filepath.Join(cfg.Dir, votesName), log: cfg.Logger}
	if err := s.openDatabases(); err != nil {
		return nil, errors.Join(err, watcher.Close())
	}
	watcher.Start()
	return s, nil
}

func (s *Store) openDatabases() error {
	// Before anything else: a wrong key must never look like corruption, after which a database is rebuilt or discarded.
	for _, d := range []*database{s.logDB, s.stabDB} {
		if err := dbdir.Rekey(d.opt.Dir, s.cfg.EncryptionKeys); err != nil {
			return err
		}
	}
	verifyAll := dbdir.VerifyScheduled(s.logDB.opt.Dir)
	var found bounds // of a new log, if there is no directory
	if err := s.logDB.recover(func(db *badger.DB) (err error) {
		found, err = scanLog(db)
		return err
	}); err != nil {
		return err
	}
	if err := s.stable.open(); err != nil {
		return err
	}
	if err := s.logDB.open(); err != nil {
		return err
	}
	err := s.logs.load(found, verifyAll)
	if errors.Is(err, ErrCorrupt) {
		dbdir.ScheduleVerify(s.logDB.opt.Dir)
	}
	return err
}

// Logs returns the log for raft. It also implements raft.MonotonicLogStore. It has a cache of its own and must not be
// wrapped in a raft.LogCache.
func (s *Store) Logs() raft.LogStore { return s.logs }

// Stable returns the stable store for raft.
func (s *Store) Stable() raft.StableStore { return s.stable }

// Bounds returns the first and last index of the log. Both are 0 if it is empty.
func (s *Store) Bounds() (first, last uint64) {
	b := s.logs.bounds.Load()
	return b.first, b.last
}

// Term returns the term of the entry at index, or raft.ErrLogNotFound.
func (s *Store) Term(index uint64) (uint64, error) {
	var l raft.Log
	err := s.logs.GetLog(index, &l)
	return l.Term, err
}

// Reset deletes all entries of the log and keeps the stable values. It is atomic, also across a crash. The caller uses it
// at start, before raft runs, when a snapshot has replaced the log.
func (s *Store) Reset() error {
	s.logDB.writeMu.Lock()
	defer s.logDB.writeMu.Unlock()
	if err := s.logs.dropAllLocked(); err != nil {
		return fmt.Errorf("reset raft log: %w", err)
	}
	return nil
}

// Full reports whether less than Config.MinFreeBytes of disk space was free when last measured, at most a second ago. The
// caller should then reject growth before it is proposed. raft's own appends still work until a third of MinFreeBytes is
// left.
func (s *Store) Full() bool { return s.supervisor.Full() }

// FreeBytes returns the free disk space when last measured, at most a second ago.
func (s *Store) FreeBytes() uint64 { return s.supervisor.FreeBytes() }

// Stats has the counters of the log's database since it was opened, and the sizes of its files.
type Stats struct {
	supervisor.DatabaseStats
	Reads uint64 // entries that were not in memory
}

// Stats returns the counters and measures the files.
func (s *Store) Stats() Stats {
	return Stats{DatabaseStats: s.logDB.Stats(), Reads: s.logDB.reads.Load()}
}

// DiskBytes returns the size of all files of the store. It walks the directories.
func (s *Store) DiskBytes() uint64 {
	n, err := files.DirBytes(s.cfg.Dir)
	if err != nil {
		s.cfg.Logger.Warn("could not measure the size of the raft store", slog.Any("error", err))
	}
	return n
}

// Close waits for the calls in progress, stops value-log collection and closes both databases. raft must have been shut
// down. Close is idempotent, and later calls return ErrClosed. After a failure it leaves the databases as they are, so
// that the next start recovers them, and returns the failure.
func (s *Store) Close() error {
	err := s.supervisor.Close()
	s.logs.cache.keep(bounds{})
	return err
}

func makeDir(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return files.Sync(filepath.Dir(filepath.Clean(dir)))
}
