package badgerkit

import (
	"math"

	badger "github.com/dgraph-io/badger/v2"
	"github.com/dgraph-io/badger/v2/options"
)

// blockBytes is the size of a table's block. A read takes a whole block from the disk and verifies it. Smaller blocks
// are hardly faster, and Badger keeps about 100 bytes in memory for each block, which every garbage collection scans.
const blockBytes = 32 << 10

// New blocks have longKeyBlockBytes while the keys in all indexes take more than indexKeyBytes, plus one byte for every
// indexKeyShare bytes of tables. Keys of up to 256 bytes never do.
const (
	longKeyBlockBytes = 128 << 10
	indexKeyBytes     = 1 << 20
	indexKeyShare     = 128
)

// PackedBlockBytes is the size of a table's block if blocks are compressed or encrypted. Badger then unpacks a whole
// block for every key that it reads, unless the block is in the block cache.
const PackedBlockBytes = 16 << 10

// tableBytes returns the size of tables for memtables of memTableBytes. It is a little less than memTableBytes, which
// is usually a power of two. Badger builds a table in a buffer whose size doubles from 1 MiB on, ends a table only
// after the entry that fills it, and then adds an index. With a size of exactly a power of two, the buffer would
// double once more.
func tableBytes(memTableBytes int64) int64 { return memTableBytes - memTableBytes/16 }

// BaseOptions returns the common options for a database in dir whose memtables and tables have memTableBytes. The
// values come from measurements; callers change those that differ for their database. logger must come from Logger.
//
// Truncate must stay on: without it, an open after a torn write fails. Badger's own verification of tables is off,
// because it would read all tables at each open and leave out a damaged one without an error. Recover and Tree verify
// them instead.
func BaseOptions(dir string, memTableBytes int64, logger badger.Logger) badger.Options {
	return badger.DefaultOptions(dir).
		WithLogger(logger).
		WithTruncate(true).
		WithDetectConflicts(false).
		WithNumVersionsToKeep(1).
		WithMaxTableSize(tableBytes(memTableBytes)).
		WithBlockSize(blockBytes).
		WithNumMemtables(2).
		WithNumLevelZeroTables(3).
		// Badger's own limit is off, because its waiting can deadlock: a waiting write reads the sizes of the levels
		// while it holds the status of the compactions, and a compaction locks these in the opposite order.
		// Database.Write waits instead.
		WithNumLevelZeroTablesStall(math.MaxInt32).
		WithLevelOneSize(64 << 20).
		WithNumCompactors(2).
		WithValueLogFileSize(64 << 20).
		WithLogRotatesToFlush(1).
		WithValueLogLoadingMode(options.FileIO).
		WithTableLoadingMode(options.MemoryMap).
		WithCompactL0OnClose(false).
		WithKeepL0InMemory(false).
		WithBlockCacheSize(0).
		WithIndexCacheSize(0).
		WithCompression(options.None).
		WithVerifyValueChecksum(true).
		WithChecksumVerificationMode(options.NoVerification)
}
