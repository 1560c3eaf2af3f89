package dbdir

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"

	badger "github.com/dgraph-io/badger/v2"
	"github.com/dgraph-io/badger/v2/options"
)

// BlockBytes is the size of a table's block. A read takes a whole block, verifies it, and unpacks it if it is compressed
// or encrypted. Badger's default of 4 KiB would be hardly faster, and its indexes would be four times as big.
const BlockBytes = 16 << 10

// LogRotatesToFlush is the number of new value-log files after which Badger flushes the memtable.
const LogRotatesToFlush = 1

// OnlyThroughTree returns opt for a database that nothing but a tree.Tree reads. Badger then neither maps the tables nor keeps
// their indexes.
func OnlyThroughTree(opt badger.Options) badger.Options {
	return opt.WithTableLoadingMode(options.FileIO).WithIndexCacheSize(64 << 10) // without a cache it would keep them all
}

// BaseOptions returns the common options for a database in dir whose memtables and tables have memTableBytes. The
// values come from measurements; callers change those that differ for their database. logger must come from Logger.
//
// Truncate must stay on: without it, an open after a torn write fails. Badger's own verification of tables is off,
// because it would read all tables at each open and leave out a corrupt one without an error. Packages recovery and
// tree verify them instead.
func BaseOptions(dir string, memTableBytes int64, logger badger.Logger) badger.Options {
	return badger.DefaultOptions(dir).
		WithLogger(logger).
		WithTruncate(true).
		WithDetectConflicts(false).
		WithNumVersionsToKeep(1).
		// A little less than memTableBytes, which is usually a power of two. Badger's own builder, which a replay can use,
		// would otherwise double its buffer once more.
		WithMaxTableSize(memTableBytes - memTableBytes/16).
		WithBlockSize(BlockBytes).
		WithNumMemtables(2).
		WithNumLevelZeroTables(3).
		// Badger's own limit is off, because its waiting can deadlock: a waiting write reads the sizes of the levels
		// while it holds the status of the compactions, and a compaction locks these in the opposite order.
		// supervisor.Database.Write waits instead.
		WithNumLevelZeroTablesStall(math.MaxInt32).
		WithLevelOneSize(64 << 20).
		WithNumCompactors(2).
		WithValueLogFileSize(64 << 20).
		WithLogRotatesToFlush(LogRotatesToFlush).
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

// recovered lists prefixes of messages that Badger logs at a low level although it has dropped data or writes are
// waiting. The logger raises them to warnings.
var recovered = []string{"Truncating vlog file", "Found an incomplete txn", "STALLED", "UNSTALLED"}

// Logger returns a Badger logger that writes to l. Badger logs every flush and compaction at level INFO; they become
// debug messages. name is added to each message as the name of the database. If l is nil, nothing is logged. The
// result is never nil, because Badger dereferences its logger on some error paths.
func Logger(l *slog.Logger, name string) badger.Logger {
	l = cmp.Or(l, slog.New(slog.DiscardHandler))
	return &bridge{log: l.With(slog.String("database", name))}
}

type bridge struct{ log *slog.Logger }

func (b *bridge) Errorf(format string, args ...any)   { b.emit(slog.LevelError, format, args) }
func (b *bridge) Warningf(format string, args ...any) { b.emit(slog.LevelWarn, format, args) }
func (b *bridge) Infof(format string, args ...any)    { b.emit(slog.LevelDebug, format, args) }
func (b *bridge) Debugf(format string, args ...any)   { b.emit(slog.LevelDebug, format, args) }

func (b *bridge) emit(level slog.Level, format string, args []any) {
	if level == slog.LevelDebug && slices.ContainsFunc(recovered, func(p string) bool { return strings.HasPrefix(format, p) }) {
		level = slog.LevelWarn
	}
	ctx := context.Background()
	if !b.log.Enabled(ctx, level) {
		return
	}
	b.log.Log(ctx, level, "badger: "+strings.TrimSpace(fmt.Sprintf(format, args...)))
}
