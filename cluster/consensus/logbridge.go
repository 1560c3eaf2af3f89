package consensus

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/settkv/sett/internal/logging"
)

// logBridge passes raft's log messages to slog. It logs raft's errors as warnings, because most of them mean
// that another server does not respond, which is temporary. raft logs the error at each attempt, so the same
// warning is logged at most once in warnEvery.
type logBridge struct {
	log  *slog.Logger
	warn logging.Limiter // raft's messages are constants
}

const warnEvery = 10 * time.Second

// newLogBridge returns a logger for raft that writes only to l.
func newLogBridge(l *slog.Logger) hclog.Logger {
	logger := hclog.NewInterceptLogger(&hclog.LoggerOptions{Level: hclog.Off, Output: io.Discard})
	logger.RegisterSink(&logBridge{log: l.With("library", "raft"), warn: logging.Limiter{Every: warnEvery}})
	return logger
}

// Accept implements hclog.SinkAdapter.
func (b *logBridge) Accept(_ string, level hclog.Level, msg string, args ...any) {
	to := slog.LevelDebug
	switch {
	case slices.ContainsFunc(args, closedHere):
	case level == hclog.Info:
		to = slog.LevelInfo
	case level == hclog.Warn || level == hclog.Error:
		to = slog.LevelWarn
	}
	if !b.log.Enabled(context.Background(), to) {
		return
	}
	if to == slog.LevelWarn && !b.warn.Allow(msg) {
		return
	}
	attrs := make([]any, 0, len(args))
	for i := 0; i+1 < len(args); i += 2 {
		attrs = append(attrs, slog.Any(strings.ReplaceAll(fmt.Sprint(args[i]), "-", "_"), logValue(args[i+1])))
	}
	b.log.Log(context.Background(), to, msg, attrs...)
}

// closedHere reports whether v is the error of a connection or a listener that this server has closed itself, as it does when it
// stops.
func closedHere(v any) bool {
	err, ok := v.(error)
	return ok && errors.Is(err, net.ErrClosed)
}

// logValue formats the values that hclog formats lazily.
func logValue(v any) any {
	switch v := v.(type) {
	case hclog.Format:
		if len(v) == 0 {
			return ""
		}
		return fmt.Sprintf(fmt.Sprint(v[0]), v[1:]...)
	case fmt.Stringer:
		return v.String()
	}
	return v
}
