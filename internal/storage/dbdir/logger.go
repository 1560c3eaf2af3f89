package dbdir

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	badger "github.com/dgraph-io/badger/v2"
)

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
