package badger

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/transfer"
	"github.com/settkv/sett/internal/transfer/badger/badgerdir"
	"github.com/settkv/sett/internal/transfer/badger/badgerfile"
	"github.com/settkv/sett/internal/transfer/format"
	"github.com/settkv/sett/internal/transfer/scratch"
	"github.com/settkv/sett/kv"
)

// Options are the options of New.
type Options struct {
	// Keys selects the keys. The zero value selects all.
	Keys kv.Range
	// Replace means that the keys will replace the cluster's, as in a restore.
	Replace bool
	// Partial accepts the whole records of a truncated backup.
	Partial bool
	// SkipUnfit leaves out the keys that can't be kept. KeepEmpty takes values that look lost for empty ones.
	SkipUnfit, KeepEmpty bool
	transfer.Reporter
}

// Source is the data of Badger for one cluster. Add the inputs, call Check, and then Load or Read.
type Source struct {
	o       Options
	cluster *client.Client // nil only with Options.Replace
	limits  kv.ClusterSettings
	skew    time.Duration // of the cluster's clock against this machine's

	index  badgerfile.Index
	inputs int
	files  []io.Closer
	// database is true if the input is a directory, which has all keys.
	database bool
	// doubtful is true if any version of a key has something to report.
	doubtful bool
	// firstGone is the earliest time, in seconds, at which any record is deleted or expired.
	firstGone uint64
	bytes     int64 // of the keys and values of all records

	// hasKeys is true if the cluster may have keys that the data changes. Check sets it.
	hasKeys bool
	// checkedAt is the time of Check in seconds. It decides which keys have expired.
	checkedAt uint64
}

// New returns a Source without inputs, for a cluster with the limits whose clock shows now. The caller must close it.
func New(cl *client.Client, limits kv.ClusterSettings, now time.Time, o Options) *Source {
	return &Source{o: o, cluster: cl, limits: limits, skew: time.Until(now), firstGone: math.MaxUint64}
}

// now returns the cluster's time in seconds since 1970.
func (s *Source) now() uint64 { return uint64(time.Now().Add(s.skew).Unix()) }

// Close closes the inputs, and removes the temporary files.
func (s *Source) Close() {
	for _, f := range s.files {
		_ = f.Close() // nobody reads it again
	}
}

// Add reads backups that follow each other in f, and may be compressed.
func (s *Source) Add(ctx context.Context, f transfer.File) error {
	r, err := f.Open(ctx)
	if err != nil {
		return err
	}
	s.files = append(s.files, r)
	size := int64(-1)
	file, seekable := r.(transfer.Section)
	if seekable {
		size = file.Size()
	}
	advance, done := s.o.Progress("check", size)
	defer done()
	plain, compressed, err := format.Decompress(io.TeeReader(r, advance))
	switch {
	case err != nil:
		return fmt.Errorf("decompress the backup: %w", err)
	case !seekable || compressed:
		err = s.addCopy(plain)
	case s.o.Partial:
		err = s.scan(plain, -1, file)
	default:
		err = s.scan(plain, size, file)
	}
	if s.o.Partial && errors.Is(err, badgerfile.ErrTruncated) {
		done()
		s.o.Warn(err.Error() + "; keys may be missing or outdated")
		return nil
	}
	return err
}

// AddDatabase reads a closed database.
func (s *Source) AddDatabase(db badgerdir.Database) error {
	s.database = true
	advance, done := s.o.Progress("check", -1)
	defer done()
	r, w := io.Pipe()
	ended := make(chan error, 1)
	go func() {
		ended <- db.Backup(w, advance)
		_ = w.Close() // it never fails
	}()
	err := s.addCopy(io.TeeReader(r, advance))
	_ = r.CloseWithError(err) // Backup then returns err
	failed := <-ended
	if failed != nil {
		return failed
	}
	return err
}

func (s *Source) addCopy(r io.Reader) error {
	temp, err := scratch.Open("")
	if err != nil {
		return err
	}
	s.files = append(s.files, temp)
	return s.scan(io.TeeReader(r, temp), -1, temp)
}

func (s *Source) scan(r io.Reader, size int64, file io.ReaderAt) error {
	now, before := s.now(), s.bytes
	s.inputs++
	err := s.index.Add(r, size, file, func(r *badgerfile.Record) {
		s.bytes += r.Bytes()
		if r.Gone(now) {
			s.firstGone = 0
			return
		}
		if r.ExpiresAt != 0 {
			s.firstGone = min(s.firstGone, r.ExpiresAt)
		}
		s.doubtful = s.doubtful || r.Operand() || s.mayExceedLine(r) || s.unfitRecord(r, now) != ""
	})
	if err == nil && s.bytes == before {
		s.o.Warn(fmt.Sprintf("input %d has no keys; the database had none to save, or the command that wrote it failed",
			s.inputs))
	}
	return err
}

// walk calls visit for each selected key, in order, and shows its progress.
func (s *Source) walk(ctx context.Context, step string, visit func(*badgerfile.Merge) error) error {
	const stepBytes = 256 << 10
	advance, done := func(int64) {}, func() {}
	if s.bytes > 0 {
		advance, done = s.o.Progress(step, s.bytes)
	}
	defer done()
	var shown int64
	m := s.index.Merge()
	for ctx.Err() == nil && m.Next() {
		if m.Bytes-shown >= stepBytes {
			advance(m.Bytes - shown)
			shown = m.Bytes
		}
		if m.Newest.Internal() || !s.o.Keys.Contains(string(m.Newest.Key)) {
			continue
		}
		if err := visit(m); err != nil {
			return err
		}
	}
	return errors.Join(m.Err(), ctx.Err())
}
