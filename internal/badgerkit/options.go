package badgerkit

import (
	"math"

	badger "github.com/dgraph-io/badger/v2"
	"github.com/dgraph-io/badger/v2/options"
)

// blockBytes is the size of a table's block. A read takes a whole block, verifies it, and unpacks it if it is compressed
// or encrypted. Badger's default of 4 KiB would be hardly faster, and its indexes would take four times the memory.
const blockBytes = 16 << 10

// indexEntryBytes is the memory that Badger's index needs for a block, apart from the block's first key. Every garbage
// collection scans it.
const indexEntryBytes = 96

// blockBytesFor returns the size of new blocks in a database with the given number of blocks, bytes of keys in its
// indexes, and bytes of tables before compression. Blocks get bigger where the indexes would take too much memory.
func blockBytesFor(blocks, keys, tables int64) int {
	switch {
	case keys > 1<<20+tables/64: // only with keys of more than 256 bytes
		return 8 * blockBytes
	case keys+blocks*indexEntryBytes > 24<<20: // from about 4 GB on
		return 4 * blockBytes
	case keys+blocks*indexEntryBytes > 16<<20: // from about 2 GB on
		return 2 * blockBytes
	}
	return blockBytes
}

// SortedBlockBytes returns the size of blocks for an empty database that is about to get sizeBytes of sorted records.
func SortedBlockBytes(sizeBytes int64) int { return blockBytesFor(sizeBytes/blockBytes, 0, sizeBytes) }

// tableBytes returns the size of tables for memtables of memTableBytes. It is a little less than memTableBytes, which
// is usually a power of two. Badger's own builder, which writes restores, would otherwise double its buffer once more.
func tableBytes(memTableBytes int64) int64 { return memTableBytes - memTableBytes/16 }

// BaseOptions returns the common options for a database in dir whose memtables and tables have memTableBytes. The
// values come from measurements; callers change those that differ for their database. logger must come from Logger.
//
// Truncate must stay on: without it, an open after a torn write fails. Badger's own verification of tables is off,
// because it would read all tables at each open and leave out a corrupt one without an error. Recover and Tree verify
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
		WithLogRotatesToFlush(logRotatesToFlush).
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
