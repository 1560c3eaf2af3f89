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
// attributes with one key, the later keeps it, and the other gets the suffix "_". Groups become prefixes of keys.
type uniqueKeys struct {
	slog.Handler
	etcd   bool // each line also has etcd's keys ts and caller
	attrs  []slog.Attr
	prefix string
}

// AsEtcd returns a logger like log, which must come from Process.Options, whose lines also have the keys of etcd's.
func AsEtcd(log *slog.Logger) *slog.Logger {
	h, _ := log.Handler().(uniqueKeys)
	h.etcd = true
	return slog.New(h)
}

func (h uniqueKeys) WithAttrs(attrs []slog.Attr) slog.Handler {
	h.attrs = appendFlat(slices.Clip(h.attrs), h.prefix, attrs...)
	return h
}

func (h uniqueKeys) WithGroup(name string) slog.Handler {
	h.prefix += name + "."
	return h
}

func (h uniqueKeys) Handle(ctx context.Context, r slog.Record) error {
	line := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	taken := map[string]bool{slog.TimeKey: true, slog.LevelKey: true, slog.MessageKey: true, "ts": h.etcd, "caller": h.etcd}
	if h.etcd {
		at, _ := runtime.CallersFrames([]uintptr{r.PC}).Next()
		line.AddAttrs(slog.String("ts", r.Time.Format("2006-01-02T15:04:05.000000Z0700")),
			slog.String("caller", fmt.Sprintf("%s/%s:%d", path.Base(path.Dir(at.File)), path.Base(at.File), at.Line)))
	}
	attrs := slices.Clone(h.attrs)
	for a := range r.Attrs {
		attrs = appendFlat(attrs, h.prefix, a)
	}
	for i := range slices.Backward(attrs) {
		for taken[attrs[i].Key] {
			attrs[i].Key += "_"
		}
		taken[attrs[i].Key] = true
	}
	line.AddAttrs(attrs...)
	return h.Handler.Handle(ctx, line)
}

// appendFlat appends attrs, and the members of groups instead of the groups.
func appendFlat(to []slog.Attr, prefix string, attrs ...slog.Attr) []slog.Attr {
	for _, a := range attrs {
		switch v := a.Value.Resolve(); {
		case v.Kind() != slog.KindGroup:
			to = append(to, slog.Attr{Key: prefix + a.Key, Value: v})
		case a.Key == "":
			to = appendFlat(to, prefix, v.Group()...)
		default:
			to = appendFlat(to, prefix+a.Key+".", v.Group()...)
		}
	}
	return to
}
