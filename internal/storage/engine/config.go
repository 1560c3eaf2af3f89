package engine

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"time"

	badger "github.com/dgraph-io/badger/v2"

	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/internal/storage/recovery"
	"github.com/settkv/sett/internal/storage/supervisor"
	"github.com/settkv/sett/internal/storage/table"
	"github.com/settkv/sett/internal/storage/tree"
)

// Limits of the format. They do not depend on a node's settings, so every node can store what another one has stored.
const (
	// MaxKeyBytes is the longest key.
	MaxKeyBytes = 60_000
	// MaxValueBytes is the longest value. Callers split bigger values into pieces.
	MaxValueBytes = 256 << 10
	// MinMemTableBytes is the smallest memtable. A Badger transaction takes at most 15 % of a memtable and must hold
	// the biggest entry.
	MinMemTableBytes = 8 << 20
	// MaxMemTableBytes is the biggest memtable. Levels 0 and 1 grow with it, and writes may have to wait until Badger has
	// merged the two.
	MaxMemTableBytes = 128 << 20
)

// AscendingSpace is the first byte of keys for big values. Such a value is written to a table only once if its key
// comes after all stored keys with the same first two bytes. In any other order the keys work like all others.
const AscendingSpace = 'p'

// Config configures an Engine. A zero value means the default given here. The defaults fit a container of 512 MiB.
// Sizes are in bytes.
type Config struct {
	// Dir is the database's directory; required. It is created if missing.
	Dir string
	// MemTableBytes is the size of memtables and tables: 8 MiB by default, from 8 to 128 MiB.
	MemTableBytes int64
	// NumMemTables is the number of full memtables that may wait to be written to disk, 2 by default.
	NumMemTables int
	// A compaction starts when level 0 has NumLevelZeroTables tables, 3 by default. Writes wait while it has
	// NumLevelZeroTablesStall tables or more, 8 by default.
	NumLevelZeroTables      int
	NumLevelZeroTablesStall int
	// ValueLogFileBytes is the size of a file of the write-ahead log, 64 MiB by default. ValueLogMaxEntries is the
	// number of its entries, 1 000 000 by default.
	ValueLogFileBytes  int64
	ValueLogMaxEntries uint32
	// SyncWrites makes each commit durable before it returns. It is off by default, because the Raft log is durable
	// and Sync is called before that log is truncated.
	// With it, the write-ahead log has up to three files.
	SyncWrites bool
	// ReadOnly opens an existing database and changes nothing in Dir. Commits stay in memory, and Sync fails. After a
	// crash, Open needs temporary space for a copy of the write-ahead log.
	ReadOnly bool
	// Compression is "auto" (default), "none", "snappy" or "zstd". "auto" is snappy for all but the newest tables.
	Compression string
	// BlockCacheBytes is the memory of the caches of blocks, ranges and values, 16 MiB by
	// default; negative turns them off.
	// IndexCacheBytes bounds the memory of the tables' bloom filters, and is at least 16 MiB.
	// Its default, 0, keeps all that gets have needed, which is the right choice for nearly every node.
	BlockCacheBytes int64
	IndexCacheBytes int64
	// MaxBlockBytes, unless it is 0, bounds the part of BlockCacheBytes that blocks take.
	MaxBlockBytes int64
	// EncryptionKeys encrypt the files. Each has 16, 24 or 32 bytes. Open makes the first one the key of the database;
	// the others are former keys. Without keys, the files are plain. A database can't change between plain and encrypted.
	EncryptionKeys [][]byte
	// GCEnabled makes the engine free disk space by itself: every GCInterval (one minute by default), and earlier
	// after many writes.
	GCEnabled  bool
	GCInterval time.Duration
	// MinFreeBytes is the free disk space below which Full returns true, 64 MiB by default. The bound is higher while
	// the upper levels hold much data, because their compaction needs space. The engine fails when less than a third
	// of MinFreeBytes, or less than two memtables, is free.
	MinFreeBytes uint64
	// MaxReaderAge is how long a reader may keep replaced values on disk, 10 minutes by default.
	MaxReaderAge time.Duration
	// CloseGrace is how long Close waits for open readers before it closes them, 5 s by default.
	CloseGrace time.Duration
	// StallTimeout is how long a write may take before the engine fails, one minute by default.
	StallTimeout time.Duration
	// Logger may be nil; the engine then logs nothing.
	Logger *slog.Logger
	// OnFatal is called at most once, in a goroutine of its own, with the first error of a write, a sync or a merge of
	// tables, or when the disk runs out of space (see MinFreeBytes). The process must then exit. OnFatal may be nil.
	OnFatal func(error)

	// Phase, if not nil, is called when a collection ("gc") of the write-ahead log begins and ends. It must not
	// block.
	Phase func(phase string, begin bool)

	// pollInterval is the interval at which the engine checks free space, hanging writes and the age of readers.
	pollInterval time.Duration
	// unflushedAge replaces maxUnflushedAge. Tests set it.
	unflushedAge time.Duration
	// completing, if not nil, is called before the transaction that completes a commit. Tests set it.
	completing func()
	// commitFault, if not nil, is called after each written transaction and may return an error for it. Tests set it.
	commitFault func(seq uint64) error
	// synced, if not nil, is called after each sync. Tests set it.
	synced func()
	// tune, if not nil, changes Badger's options. Tests set it.
	tune func(badger.Options) badger.Options
	// freeBytes returns the free disk space.
	freeBytes func(dir string) (uint64, error)
}

func (c Config) withDefaults() Config {
	c.MemTableBytes = cmp.Or(c.MemTableBytes, MinMemTableBytes)
	c.NumMemTables = cmp.Or(c.NumMemTables, 2)
	c.NumLevelZeroTables = cmp.Or(c.NumLevelZeroTables, 3)
	c.NumLevelZeroTablesStall = cmp.Or(c.NumLevelZeroTablesStall, 8)
	c.ValueLogFileBytes = cmp.Or(c.ValueLogFileBytes, 64<<20)
	c.ValueLogMaxEntries = cmp.Or(c.ValueLogMaxEntries, 1_000_000)
	c.Compression = cmp.Or(c.Compression, "auto")
	c.BlockCacheBytes = cmp.Or(c.BlockCacheBytes, 16<<20)
	c.GCInterval = cmp.Or(c.GCInterval, time.Minute)
	c.MinFreeBytes = cmp.Or(c.MinFreeBytes, 64<<20)
	c.MaxReaderAge = cmp.Or(c.MaxReaderAge, 10*time.Minute)
	c.CloseGrace = cmp.Or(c.CloseGrace, 5*time.Second)
	c.StallTimeout = cmp.Or(c.StallTimeout, time.Minute)
	c.pollInterval = cmp.Or(c.pollInterval, time.Second)
	c.unflushedAge = cmp.Or(c.unflushedAge, maxUnflushedAge)
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	if c.Phase == nil {
		c.Phase = func(string, bool) {}
	}
	if c.freeBytes == nil {
		c.freeBytes = dbdir.FreeBytes
	}
	return c
}

// CloseBytes returns the free disk space that Close needs. With less, Close leaves the database open.
func (c Config) CloseBytes() uint64 {
	c = c.withDefaults()
	return 2 * uint64(c.MemTableBytes) * uint64(c.NumMemTables+1)
}

// Validate returns an error that names the first invalid setting by its name in the configuration file, or nil if Open can use c. Zero
// values count as their defaults.
func (c Config) Validate() error {
	c = c.withDefaults()
	switch {
	case c.Dir == "":
		return fmt.Errorf("engine: Config.Dir is empty")
	case c.MemTableBytes < MinMemTableBytes:
		return fmt.Errorf("badger.mem_table_size is %d, but must be at least %d (8 MiB): a smaller one cannot hold the biggest values that the cluster may store", c.MemTableBytes, MinMemTableBytes)
	case c.MemTableBytes > MaxMemTableBytes:
		return fmt.Errorf("badger.mem_table_size is %d, but must be at most %d (128 MiB): with bigger tables, writes would wait too long for compactions", c.MemTableBytes, MaxMemTableBytes)
	case c.NumMemTables < 1:
		return fmt.Errorf("badger.num_mem_tables is %d, but must be at least 1", c.NumMemTables)
	case c.NumLevelZeroTables < 1:
		return fmt.Errorf("badger.num_level0_tables is %d, but must be at least 1", c.NumLevelZeroTables)
	case c.NumLevelZeroTablesStall <= c.NumLevelZeroTables:
		return fmt.Errorf("badger.num_level0_tables_stall is %d, but must be more than badger.num_level0_tables (%d)", c.NumLevelZeroTablesStall, c.NumLevelZeroTables)
	case c.ValueLogFileBytes < 1<<20 || c.ValueLogFileBytes > 2<<30:
		return fmt.Errorf("badger.value_log_file_size is %d, but must be between 1 MiB and 2 GiB", c.ValueLogFileBytes)
	case c.ValueLogMaxEntries < 1000:
		return fmt.Errorf("badger.value_log_max_entries is %d, but must be at least 1000", c.ValueLogMaxEntries)
	case c.BlockCacheBytes > 0 && c.BlockCacheBytes < 1<<20:
		return fmt.Errorf("badger.block_cache_size is %d, but must be 0 or at least 1 MiB", c.BlockCacheBytes)
	case c.IndexCacheBytes != 0 && c.IndexCacheBytes < 16<<20:
		return fmt.Errorf("badger.index_cache_size is %d, but must be 0 (no limit) or at least 16 MiB", c.IndexCacheBytes)
	case c.GCInterval < 0 || c.MaxReaderAge < 0 || c.CloseGrace < 0 || c.StallTimeout < 0:
		return fmt.Errorf("engine: GCInterval, MaxReaderAge, CloseGrace and StallTimeout must not be negative")
	case !slices.Contains([]string{"auto", "none", "snappy", "zstd"}, c.Compression):
		return fmt.Errorf("badger.compression is %q, but must be auto, none, snappy or zstd", c.Compression)
	}
	for _, key := range c.EncryptionKeys {
		if n := len(key); n != 16 && n != 24 && n != 32 {
			return fmt.Errorf("badger.encryption_key_file holds a key of %d bytes, but it must have 16, 24 or 32", n)
		}
	}
	return nil
}

// options translates c into Badger's options. The defaults of c must be set.
func (c Config) options() badger.Options {
	o := dbdir.OnlyThroughTree(dbdir.BaseOptions(c.Dir, c.MemTableBytes, dbdir.Logger(c.Logger, "data"))).
		WithNumMemtables(c.NumMemTables).
		WithNumLevelZeroTables(c.NumLevelZeroTables).
		WithLevelOneSize(4 * c.MemTableBytes).
		WithValueLogFileSize(c.ValueLogFileBytes).
		WithValueLogMaxEntries(c.ValueLogMaxEntries).
		WithValueThreshold(4 * MaxValueBytes). // Invariant (values in the tree): no value reaches it
		WithSyncWrites(c.SyncWrites).
		WithCompression(table.CompressionOf(c.Compression))
	if len(c.EncryptionKeys) > 0 {
		o = o.WithEncryptionKey(c.EncryptionKeys[0])
	}
	if c.tune != nil {
		o = c.tune(o)
	}
	return o
}

func (e *Engine) supervision() supervisor.Config {
	c := e.cfg
	k := supervisor.Config{
		Name: "data store", StallTimeout: c.StallTimeout, PollInterval: c.pollInterval, Logger: c.Logger,
		Dir: c.Dir, FreeBytes: c.freeBytes, MinFreeBytes: c.MinFreeBytes, SpareBytes: c.MinFreeBytes / 4,
		// Half of it is reserved for a memtable that is written to disk during a merge (see Supervisor.FitsCleanup).
		StopBytes: max(c.MinFreeBytes/3, 2*uint64(c.MemTableBytes)), ReserveBytes: e.reserve,
		OnFatal: func(err error) {
			if c.OnFatal != nil {
				go c.OnFatal(err) // it may call Close
			}
		},
	}
	if c.GCEnabled {
		k.CollectEvery = c.GCInterval
	}
	return k
}

// openDB makes the first encryption key the current one, checks the table files, does the recovery open, and opens the
// database. sup fails if Badger fails later, in the background. If sup is nil, the database has no compactors
// and is only good for Tree.Load.
func openDB(c Config, sup *supervisor.Supervisor) (db *badger.DB, lsm *tree.Tree, err error) {
	if err := dbdir.Rekey(c.Dir, c.EncryptionKeys); err != nil {
		return nil, nil, err
	}
	if err := dbdir.CheckTables(c.Dir, dbdir.WasCleanClose(c.Dir)); err != nil {
		return nil, nil, err
	}
	o := c.options()
	// Invariant (two-crash recovery): without a recovery open, two crashes in a row lose acknowledged data. The
	// recovery open replays the log into a memtable that the replay cannot fill, so that no flush happens during the
	// replay.
	if err := recovery.Recover(o); err != nil {
		return nil, nil, err
	}
	lsm = &tree.Tree{
		CacheBytes: max(0, c.BlockCacheBytes), MaxBlockBytes: max(0, c.MaxBlockBytes), FilterBytes: c.IndexCacheBytes,
		PlainUpperLevels: c.Compression == "auto",
	}
	if sup != nil {
		lsm.Affords, lsm.SeriesSpace = sup.Affords, AscendingSpace
		lsm.MaxLevelZero, lsm.FlushesEarly = c.NumLevelZeroTablesStall, true
		o = lsm.Options(o, func(err error) { _ = sup.Fail(err) })
	} else {
		o.NumCompactors = 0
	}
	if db, err = recovery.OpenManaged(o); err != nil {
		return nil, nil, err
	}
	lsm.Attach(db)
	return db, lsm, nil
}
