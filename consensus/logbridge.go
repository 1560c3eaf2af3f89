package consensus

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/settkv/sett/internal/base/seldom"
)

// logBridge passes raft's log messages to slog. It logs raft's errors as warnings, because most of them mean
// that another server does not respond, which is temporary. raft logs the error at each attempt, so the same
// warning is logged at most once in warnEvery.
type logBridge struct {
	log     *slog.Logger
	name    string
	implied []any
	warn    *seldom.Limiter // shared by all loggers derived from one; raft's messages are constants
}

const warnEvery = 10 * time.Second

var _ hclog.Logger = (*logBridge)(nil)

func newLogBridge(l *slog.Logger) *logBridge {
	return &logBridge{log: l.With("library", "raft"), name: "raft", warn: &seldom.Limiter{Every: warnEvery}}
}

func slogLevel(l hclog.Level) slog.Level {
	switch l {
	case hclog.Info:
		return slog.LevelInfo
	case hclog.Warn, hclog.Error:
		return slog.LevelWarn
	}
	return slog.LevelDebug
}

// Log implements hclog.Logger, as do the methods below.
func (b *logBridge) Log(level hclog.Level, msg string, args ...any) {
	to := slogLevel(level)
	if slices.ContainsFunc(args, closedHere) {
		to = slog.LevelDebug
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

func (b *logBridge) Trace(msg string, args ...any) { b.Log(hclog.Trace, msg, args...) }
func (b *logBridge) Debug(msg string, args ...any) { b.Log(hclog.Debug, msg, args...) }
func (b *logBridge) Info(msg string, args ...any)  { b.Log(hclog.Info, msg, args...) }
func (b *logBridge) Warn(msg string, args ...any)  { b.Log(hclog.Warn, msg, args...) }
func (b *logBridge) Error(msg string, args ...any) { b.Log(hclog.Error, msg, args...) }

func (b *logBridge) enabled(l hclog.Level) bool {
	return b.log.Enabled(context.Background(), slogLevel(l))
}
func (b *logBridge) IsTrace() bool { return false }
func (b *logBridge) IsDebug() bool { return b.enabled(hclog.Debug) }
func (b *logBridge) IsInfo() bool  { return b.enabled(hclog.Info) }
func (b *logBridge) IsWarn() bool  { return b.enabled(hclog.Warn) }
func (b *logBridge) IsError() bool { return b.enabled(hclog.Error) }

func (b *logBridge) ImpliedArgs() []any { return b.implied }

func (b *logBridge) With(args ...any) hclog.Logger {
	d := *b
	d.log = b.log.With(args...)
	d.implied = append(append([]any(nil), b.implied...), args...)
	return &d
}

func (b *logBridge) Name() string { return b.name }

func (b *logBridge) Named(name string) hclog.Logger { return b.ResetNamed(b.name + "." + name) }

func (b *logBridge) ResetNamed(name string) hclog.Logger {
	d := *b
	d.name = name
	return &d
}

func (b *logBridge) SetLevel(hclog.Level) {} // slog's handler decides

func (b *logBridge) GetLevel() hclog.Level {
	switch {
	case b.IsDebug():
		return hclog.Debug
	case b.IsInfo():
		return hclog.Info
	}
	return hclog.Warn
}

func (b *logBridge) StandardLogger(*hclog.StandardLoggerOptions) *log.Logger {
	return log.New(b.StandardWriter(nil), "", 0)
}

func (b *logBridge) StandardWriter(*hclog.StandardLoggerOptions) io.Writer {
	return slog.NewLogLogger(b.log.Handler(), slog.LevelInfo).Writer()
}
