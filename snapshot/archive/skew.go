package archive

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/internal/clock"
	"github.com/settkv/sett/kv"
)

// skewName matches the part of a name that says how far the cluster clock was from the time of day.
const skewName = `(?:_(?:ahead|behind)\d+s)?`

// TimeOfDay returns the time in the file's name.
func (f File) TimeOfDay() time.Time { return f.Time.Add(f.Skew) }

// stamp returns the part of the file's name that has its Time and its Skew.
func (f File) stamp(layout string) string {
	text, seconds := f.TimeOfDay().UTC().Format(layout), int64(f.Skew/time.Second)
	switch {
	case seconds < 0:
		return fmt.Sprintf("%s_ahead%ds", text, -seconds)
	case seconds > 0:
		return fmt.Sprintf("%s_behind%ds", text, seconds)
	}
	return text
}

// parseStamp is the inverse of File.stamp. A part that is invalid becomes zero.
func parseStamp(layout, stamp string) (cluster time.Time, skew time.Duration) {
	text, rest, skewed := strings.Cut(stamp, "_")
	if skewed {
		skew, _ = time.ParseDuration(strings.Replace(strings.TrimPrefix(rest, "behind"), "ahead", "-", 1))
	}
	t, _ := time.Parse(layout, text)
	return t.Add(-skew), skew
}

// correctionOf returns by how much the clocks were corrected after f was written.
func (a *Archive) correctionOf(f File) time.Duration {
	if len(a.corrections) == 0 {
		return 0
	}
	return a.corrections.Skew() - f.Skew
}

// corrected returns the content b of f as if it had been written after the newest correction. Otherwise the keys that
// were saved under a clock that was behind would expire early.
func (a *Archive) corrected(f File, b kv.Backup) kv.Backup {
	by := a.correctionOf(f)
	if by == 0 {
		return b
	}
	h := b.Header()
	h.CreatedAt = a.TimeOfDay(time.UnixMilli(a.corrections.Newest().From))
	return withHeader{clock.ShiftExpiry(b, by), h}
}

// withHeader is a backup with another header.
type withHeader struct {
	kv.Backup
	header kv.BackupHeader
}

func (b withHeader) Header() kv.BackupHeader { return b.header }

// OpenFull opens the plan's full backup. If the clocks were corrected since, the result is a plain backup with
// corrected expiry times.
func (p *Plan) OpenFull(ctx context.Context) (io.ReadCloser, error) {
	file, err := p.a.Target.Open(ctx, p.Full.Name())
	if err != nil || p.a.correctionOf(p.Full) == 0 {
		return file, err
	}
	r, w := io.Pipe()
	go func() {
		defer file.Close()
		b, _, err := p.Full.Read(file, p.a.secret)
		if err == nil {
			_, err = backup.Write(w, p.a.corrected(p.Full, b))
		}
		_ = w.CloseWithError(err)
	}()
	return r, nil
}
