package daemon

import (
	"context"
	"fmt"
	"log/slog"
	"path"
	"runtime"
	"slices"
)

// uniqueKeys is a slog.Handler whose lines repeat no key. The keys of the line itself, such as level, keep their names. Of two
// attributes with one key, the later keeps it, and the other gets the suffix "_".
type uniqueKeys struct {
	slog.Handler
	etcd  bool // each line also has etcd's keys ts and caller
	attrs []slog.Attr
}

// AsEtcd returns a logger like log, which must come from Process.Options, whose lines also have the keys of etcd's.
func AsEtcd(log *slog.Logger) *slog.Logger {
	h, _ := log.Handler().(uniqueKeys)
	h.etcd = true
	return slog.New(h)
}

func (h uniqueKeys) WithAttrs(attrs []slog.Attr) slog.Handler {
	h.attrs = slices.Concat(h.attrs, attrs)
	return h
}

func (h uniqueKeys) WithGroup(name string) slog.Handler {
	return h.Handler.WithAttrs(h.attrs).WithGroup(name) // a node's log has no groups
}

func (h uniqueKeys) Handle(ctx context.Context, r slog.Record) error {
	line := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	taken := map[string]bool{slog.TimeKey: true, slog.LevelKey: true, slog.MessageKey: true, "ts": h.etcd, "caller": h.etcd}
	if h.etcd {
		at, _ := runtime.CallersFrames([]uintptr{r.PC}).Next()
		line.AddAttrs(slog.String("ts", r.Time.Format("2006-01-02T15:04:05.000000Z0700")),
			slog.String("caller", fmt.Sprintf("%s/%s:%d", path.Base(path.Dir(at.File)), path.Base(at.File), at.Line)))
	}
	attrs := slices.AppendSeq(slices.Clone(h.attrs), r.Attrs)
	for i := range slices.Backward(attrs) {
		for taken[attrs[i].Key] {
			attrs[i].Key += "_"
		}
		taken[attrs[i].Key] = true
	}
	line.AddAttrs(attrs...)
	return h.Handler.Handle(ctx, line)
}
