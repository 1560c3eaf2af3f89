package engine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"sync"
	"sync/atomic"
	"time"

	badger "github.com/dgraph-io/badger/v2"

	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/internal/storage/supervisor"
	"github.com/settkv/sett/internal/storage/table"
	"github.com/settkv/sett/internal/storage/tree"
	"github.com/settkv/sett/internal/wait"
)

// Errors for errors.Is.
var (
	// ErrClosed: the engine, the reader or the writer is closed.
	ErrClosed = supervisor.ErrClosed
	// ErrRevoked: the engine closed the reader because it was open for too long.
	ErrRevoked = errors.New("reader was open for too long")
	// ErrInvalid: a key, a value or the order of records breaks a rule; nothing was written.
	ErrInvalid = errors.New("invalid write")
	// ErrCorrupt: files of the database are corrupt or missing, or a stored value does not match its checksum. An I/O
	// error never matches ErrCorrupt.
	ErrCorrupt = dbdir.ErrCorrupt
)

// Engine is one open data store. It is safe for concurrent use.
type Engine struct {
	cfg Config
	db  *badger.DB

	supervisor *supervisor.Supervisor
	data       *supervisor.Database // db as the supervisor watches it
	tree       *tree.Tree           // reads db and verifies what it reads

	// batchBytes is the maximum size of a Badger transaction, as entryBytes counts it.
	batchBytes int

	// writing is held from Begin until the writer has ended. It guards the next two fields.
	writing sync.Mutex
	spare   buffers
	torn    bool // the parts of an incomplete commit wait for their rollback

	// inserting is held while the memtable is written or replaced. It guards the next three fields.
	inserting   sync.Mutex
	reached     LogEntry
	reachedFile *os.File // nil before the first replayable commit
	work        replayWork

	unlogged  atomic.Bool // commits bypass the write-ahead log
	rollbacks rollbackPoints

	newest     atomic.Pointer[commit]
	readers    readers
	tombstones tombstoneRanges
	rows       rowCache
	spans      spanCache

	counters counters
	garbage  garbage
}

// commit is a complete commit, as readers see it.
type commit struct {
	seq   uint64 // sequence number: the Badger timestamp of its last transaction
	state []byte
}

// Keys that begin with byte 0x00 are reserved for the engine.
var (
	// stateKey holds the state of the newest commit. Every complete commit writes it, so its Badger version is the
	// sequence number of the newest commit.
	stateKey = []byte{0, 's'}
	// partPrefix is the prefix of the keys under which a commit in parts lists the keys that it has written. These
	// lists are deleted when the commit is completed or rolled back.
	partPrefix = []byte{0, 'p'}
	// firstKey is the lowest key that callers may use. lastKey is greater than every key.
	firstKey = []byte{1}
	lastKey  = bytes.Repeat([]byte{0xff}, MaxKeyBytes+1)
)

// Open opens the database in cfg.Dir and creates it if there is none. It checks free space and table files, does the
// recovery open, finds the newest complete commit, rolls back an incomplete one, and starts the background tasks.
// This usually takes less than a second. Corrupt files are reported as ErrCorrupt. Open does not read all data; the
// rest is verified whenever it is read.
func Open(cfg Config) (*Engine, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	e := &Engine{
		cfg: cfg,
		// Badger allows 15 % of a table. The difference is left for the entries that the engine adds.
		batchBytes: int(cfg.options().MaxTableSize * 12 / 100),
	}
	e.readers.init()
	open := e.open
	if cfg.ReadOnly {
		open = e.openReadOnly
	}
	if err := open(); err != nil {
		return nil, fmt.Errorf("open data store: %w", err)
	}
	if err := e.recover(); err != nil {
		return nil, fmt.Errorf("open data store: %w", errors.Join(err, e.Close()))
	}
	return e, nil
}

func (e *Engine) open() (err error) {
	e.spans.init(e)
	e.garbage.needed.Store(-1)
	if err := os.MkdirAll(e.cfg.Dir, 0o700); err != nil {
		return err
	}
	if e.supervisor, err = supervisor.New(e.supervision()); err != nil {
		return err
	}
	e.db, e.tree, err = openDB(e.cfg, e.supervisor)
	if err != nil {
		return err
	}
	e.data = e.supervisor.Add(supervisor.DatabaseConfig{
		Name: "data", Dir: e.cfg.Dir, DropLog: e.tree.DropLog, Round: e.collecting, Close: e.closeDB,
		LevelZero: e.tree.LevelZero, MaxLevelZero: e.cfg.NumLevelZeroTablesStall, Burst: &e.tree.Burst, NewestLog: e.tree.NewestLog,
		Merged: e.tree.Merged,
	})
	tasks := []func(context.Context) error{e.expireReaders}
	if e.cfg.GCEnabled {
		tasks = append(tasks, e.freeTables)
	}
	e.publish(0, nil)
	e.supervisor.Start(tasks...)
	return nil
}

// recover finds the newest complete commit and rolls back an incomplete one after it.
func (e *Engine) recover() error {
	if err := e.readReached(); err != nil {
		return err
	}
	state, seq, _, err := e.getAt(nil, stateKey, math.MaxUint64)
	if err != nil {
		return fmt.Errorf("find the newest commit: %w", err)
	}
	e.publish(seq, state)
	_, _, torn, err := e.getAt(nil, partKey(0), math.MaxUint64)
	e.torn = torn
	// A read-only rollback stays in memory as a whole. Readers see no parts, so it is left to the first writer.
	if err != nil || e.cfg.ReadOnly {
		return err
	}
	if err := e.repair(); err != nil {
		return err
	}
	return e.dropOldLists()
}

// publish makes new readers see the commit with sequence number seq.
func (e *Engine) publish(seq uint64, state []byte) {
	if len(state) == 0 {
		state = nil
	}
	e.newest.Store(&commit{seq: seq, state: state})
}

// State returns the state of the newest commit, or nil before the first one. The caller must not modify it.
func (e *Engine) State() []byte { return e.newest.Load().state }

// Sync makes all completed commits durable, also against a power cut. An error is fatal.
func (e *Engine) Sync() error {
	if e.cfg.ReadOnly {
		return errReadOnly
	}
	if err := e.data.Enter(); err != nil {
		return err
	}
	defer e.data.Leave()
	return e.sync(false)
}

// sync makes all transactions durable. direct says that some of them have bypassed the write-ahead log.
func (e *Engine) sync(direct bool) error {
	return e.data.Write("sync", func() error {
		if direct || e.unlogged.Load() {
			return e.flush(context.Background())
		}
		err := e.db.Sync()
		if err == nil && e.cfg.synced != nil {
			e.cfg.synced()
		}
		return err
	})
}

// flush blocks until all completed commits are in tables. Commits continue meanwhile.
func (e *Engine) flush(ctx context.Context) error {
	e.inserting.Lock()
	err := e.poll(ctx, e.tree.Flush)
	due, _ := e.tree.Flushes()
	e.inserting.Unlock()
	if err != nil {
		return err
	}
	return e.poll(ctx, func() bool {
		_, done := e.tree.Flushes()
		return done >= due
	})
}

// poll blocks until ok returns true, the engine has failed, or ctx ends.
func (e *Engine) poll(ctx context.Context, ok func() bool) error {
	for e.Err() == nil && !ok() {
		if !wait.For(ctx, time.Millisecond) {
			return ctx.Err()
		}
	}
	return e.Err()
}

// ScrubTables starts a pass that compares all tables with their checksums. Each call of next verifies about size
// bytes and returns the number of bytes read, or 0 at the end. Corruption is reported as ErrCorrupt. The pass finds it in
// blocks that no read needs. next must not be called concurrently.
func (e *Engine) ScrubTables() (next func(size int) (read int, err error)) {
	return table.NewScrub(e.cfg.options()).Next
}

// Err returns the fatal error, which matches supervisor.ErrFailed, or nil if the engine has not failed.
func (e *Engine) Err() error { return e.supervisor.Err() }

// Close stops the background tasks, waits for the open writer, and waits up to Config.CloseGrace for open readers. It
// then closes the remaining readers (their next call returns ErrClosed), syncs, and closes the database. Close is
// idempotent; a second call waits for the first.
//
// After a fatal error, or if the disk is full, Close leaves the files as a crash would leave them and returns an
// error. The next start recovers them. The directory stays locked until the process exits.
func (e *Engine) Close() error {
	err := e.supervisor.Close()
	e.evictReaders() // after a failure the supervisor does not call closeDB
	return err
}

// The supervisor calls closeDB when no call of the database is in progress.
func (e *Engine) closeDB() error {
	// Invariant (orderly close): Badger panics if a reader is still open when it closes.
	e.evictReaders()
	err := e.db.Sync()
	if e.reachedFile != nil {
		err = errors.Join(err, e.reachedFile.Sync(), e.reachedFile.Close())
	}
	if err != nil {
		return e.supervisor.Fail(fmt.Errorf("sync: %w", err))
	}
	free, err := e.cfg.freeBytes(e.cfg.Dir)
	if err != nil {
		return err
	}
	if need := e.cfg.CloseBytes(); free < need {
		// DB.Close would never return if the memtables could not be written.
		return fmt.Errorf("%d MiB free, %d MiB needed for a clean close; all data is synced, and the next start recovers it", free>>20, need>>20)
	}
	return e.db.Close()
}
