package raftstore

import (
	"cmp"
	"log/slog"
	"path/filepath"
	"time"

	badger "github.com/dgraph-io/badger/v2"

	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/internal/storage/supervisor"
)

const (
	// MaxEntryBytes bounds the data and extensions of one log entry. Normal entries are far smaller. The limit keeps an
	// oversized entry, which would be a bug, from reaching Badger.
	MaxEntryBytes = 16 << 20

	stableMemTableBytes = 1 << 20
	stableVlogBytes     = 2 << 20
	maxStableValueBytes = 64 << 10 // far more than a term or a server id takes

	// smallestBytes is less than any entry takes in a value log.
	smallestBytes = 24

	// deleteChunk is the number of entries that one deletion transaction removes. An append waits for at most one chunk,
	// about a quarter of a millisecond.
	deleteChunk = 256

	// deletePause lets appends run between the chunks of a prefix deletion.
	deletePause = time.Millisecond

	// maxChunkEntries and maxChunkBytes bound one append transaction, in addition to Badger's own limits. The bytes
	// include those that go to the value log.
	maxChunkEntries = 4096
	maxChunkBytes   = 4 << 20

	// verifyTail is the number of newest entries that Open reads back.
	verifyTail = 64
)

// Config configures a Store. Only Dir is required.
type Config struct {
	// Dir is the directory of the store. Open creates log/ and stable/ in it.
	Dir string

	// OnFatal is called once with the cause when the store fails. The process must then end, because the store serves no
	// more calls. OnFatal runs on the goroutine that found the error, possibly with locks held. It must return at once
	// and must not call the store. It may be nil.
	OnFatal func(error)

	// MemTableBytes is the size of a memtable and of a table file of the log's Badger. Default 16 MiB, at
	// least 2 MiB. Up to four memtables of 1.3 times this size are in memory.
	MemTableBytes int64

	// ValueLogFileBytes is the size of a value-log file. Disk space is freed by whole files. Default 64 MiB.
	ValueLogFileBytes int64

	// EncryptionKeys encrypt the databases. Each has 16, 24 or 32 bytes. Open makes the first one the current key; the others
	// are former keys. Without keys, the files are plain. A store can't change between plain and encrypted.
	EncryptionKeys [][]byte

	// CacheBytes bounds the cache of the newest entries. Default 32 MiB; negative turns it off.
	CacheBytes int64

	// StallTimeout is the time after which a write counts as hung and the store fails. Default 10 s.
	StallTimeout time.Duration

	// MinFreeBytes is the free disk space below which Full returns true, so that the caller rejects growth. Below a third
	// of it, the store fails, and Open returns dbdir.ErrNoSpace. Default 512 MiB.
	MinFreeBytes uint64

	// GCInterval is the interval of value-log collection. Default 30 s.
	GCInterval time.Duration

	// Logger may be nil.
	Logger *slog.Logger

	// Phase, if not nil, is called when an append to the log begins and when it ends. It is called with locks held and
	// must return at once.
	Phase func(phase string, begin bool)

	seams seams
}

// seams are the places where tests inject faults below this layer. All may be nil.
type seams struct {
	wrap func(name string, in inner) inner                  // around each BadgerStore
	tune func(name string, o badger.Options) badger.Options // the options of the real open
	free func(dir string) (uint64, error)                   // instead of statfs

	exactLogs   bool         // don't extend value logs beyond their content
	fileWritten func() error // between the votes file and Badger, in each stable write
}

// withDefaults sets defaults for zero fields.
func (c Config) withDefaults() Config {
	c.MemTableBytes = cmp.Or(c.MemTableBytes, 16<<20)
	c.ValueLogFileBytes = cmp.Or(c.ValueLogFileBytes, 64<<20)
	c.CacheBytes = cmp.Or(c.CacheBytes, 32<<20)
	c.StallTimeout = cmp.Or(c.StallTimeout, 10*time.Second)
	c.MinFreeBytes = cmp.Or(c.MinFreeBytes, 512<<20)
	c.GCInterval = cmp.Or(c.GCInterval, 30*time.Second)
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	if c.OnFatal == nil {
		c.OnFatal = func(error) {}
	}
	if c.Phase == nil {
		c.Phase = func(string, bool) {}
	}
	if c.seams.free == nil {
		c.seams.free = dbdir.FreeBytes
	}
	return c
}

func (c Config) supervisor() supervisor.Config {
	return supervisor.Config{
		Name: "raft store", OnFatal: c.OnFatal, CollectEvery: c.GCInterval, Logger: c.Logger,
		StallTimeout: c.StallTimeout, PollInterval: min(time.Second, max(c.StallTimeout/8, time.Millisecond)),
		Dir: c.Dir, FreeBytes: c.seams.free, MinFreeBytes: c.MinFreeBytes,
		StopBytes: c.MinFreeBytes / 3,
	}
}

// encrypted returns o with the current key, if there is one.
func (c Config) encrypted(o badger.Options) badger.Options {
	if len(c.EncryptionKeys) == 0 {
		return o
	}
	return o.WithEncryptionKey(c.EncryptionKeys[0])
}

func (c Config) logOptions() badger.Options {
	o := dbdir.BaseOptions(filepath.Join(c.Dir, "log"), c.MemTableBytes, dbdir.Logger(c.Logger, "raft-log"))
	// Big entries stay in the value log. That is safe here because the value log is synced. Entries are deleted soon,
	// so copies in memtables and tables would be wasted work.
	return c.encrypted(o).WithSyncWrites(true).
		WithValueThreshold(1 << 10).
		WithValueLogFileSize(c.ValueLogFileBytes).
		// Only a full file may end. Badger would truncate any other one, and btrfs can lose that in a power cut. The zeros
		// at its end would then look like lost entries.
		WithValueLogMaxEntries(uint32(c.ValueLogFileBytes / smallestBytes))
}

func (c Config) stableOptions() badger.Options {
	o := dbdir.BaseOptions(filepath.Join(c.Dir, "stable"), stableMemTableBytes, dbdir.Logger(c.Logger, "raft-stable"))
	return c.encrypted(o).WithSyncWrites(true).
		WithValueThreshold(maxStableValueBytes + 1). // a value in the value log would keep all later files
		WithLevelOneSize(4 * stableMemTableBytes).
		WithValueLogFileSize(stableVlogBytes)
}
