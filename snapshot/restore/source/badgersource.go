package source

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/settkv/sett/internal/badgerfile"
	"github.com/settkv/sett/internal/format"
	"github.com/settkv/sett/internal/storage/scratch"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/jobkey"
	"github.com/settkv/sett/snapshot/restore"
)

// badgerSource is the data of Badger for one cluster. Add the inputs, call Check, and then Load or Read.
type badgerSource struct {
	o       Config   // its Client is nil only with replace
	keys    kv.Range // the selected ones
	replace bool     // the keys will replace the cluster's, as in a restore
	limits  kv.ClusterSettings
	skew    time.Duration // of the cluster's clock against this machine's

	index  badgerfile.Index
	inputs int
	files  []io.Closer
	// database is true if the input is a directory, which has all keys.
	database bool
	// doubtful is true if any version of a key has something to report.
	doubtful bool
	hasJobs  bool
	// firstGone is the earliest time, in seconds, at which any record is deleted or expired.
	firstGone uint64
	bytes     int64 // of the keys and values of all records

	// hasKeys is true if the cluster may have keys that the data changes. Check sets it.
	hasKeys bool
	// checkedAt is the time of Check in seconds. It decides which keys have expired.
	checkedAt uint64
}

// now returns the cluster's time in seconds since 1970.
func (s *badgerSource) now() uint64 { return uint64(time.Now().Add(s.skew).Unix()) }

// Close closes the inputs, and removes the temporary files.
func (s *badgerSource) Close() {
	for _, f := range s.files {
		_ = f.Close() // nobody reads it again
	}
}

// Add reads backups that follow each other in f, and may be compressed.
func (s *badgerSource) Add(ctx context.Context, f restore.File) error {
	r, err := f.Open(ctx)
	if err != nil {
		return err
	}
	s.files = append(s.files, r)
	size := int64(-1)
	file, seekable := r.(restore.Section)
	if seekable {
		size = file.Size()
	}
	advance, done := s.o.Report.Progress("check", size)
	defer done()
	plain, compressed, err := format.Decompress(io.TeeReader(r, advance))
	switch {
	case err != nil:
		return fmt.Errorf("decompress the backup: %w", err)
	case !seekable || compressed:
		err = s.addCopy(plain)
	case s.o.JSON.Partial:
		err = s.scan(plain, -1, file)
	default:
		err = s.scan(plain, size, file)
	}
	if s.o.JSON.Partial && errors.Is(err, badgerfile.ErrTruncated) {
		done()
		s.o.Report.Note(err.Error() + "; keys may be missing or outdated")
		return nil
	}
	return err
}

// AddDatabase reads a closed database.
func (s *badgerSource) AddDatabase(db badgerDatabase) error {
	s.database = true
	advance, done := s.o.Report.Progress("check", -1)
	defer done()
	r, w := io.Pipe()
	ended := make(chan error, 1)
	go func() {
		ended <- db.Backup(w, advance)
		_ = w.Close() // it never fails
	}()
	err := s.addCopy(io.TeeReader(r, advance))
	_ = r.CloseWithError(err) // Backup then returns err
	return cmp.Or(<-ended, err)
}

func (s *badgerSource) addCopy(r io.Reader) error {
	temp, err := scratch.Open("")
	if err != nil {
		return err
	}
	s.files = append(s.files, temp)
	return s.scan(io.TeeReader(r, temp), -1, temp)
}

func (s *badgerSource) scan(r io.Reader, size int64, file io.ReaderAt) error {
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
		s.hasJobs = s.hasJobs || bytes.Contains(r.Key, []byte(jobkey.Jobs))
		s.doubtful = s.doubtful || r.Operand() || s.mayExceedLine(r) || s.unfitRecord(r, now) != ""
	})
	if err == nil && s.bytes == before {
		s.o.Report.Note(fmt.Sprintf("input %d has no keys", s.inputs))
	}
	return err
}

// walk calls visit for each selected key, in order, and shows its progress.
func (s *badgerSource) walk(ctx context.Context, step string, visit func(*badgerfile.Merge) error) error {
	const stepBytes = 256 << 10
	advance, done := func(int64) {}, func() {}
	if s.bytes > 0 {
		advance, done = s.o.Report.Progress(step, s.bytes)
	}
	defer done()
	var shown int64
	m := s.index.Merge()
	for ctx.Err() == nil && m.Next() {
		if m.Bytes-shown >= stepBytes {
			advance(m.Bytes - shown)
			shown = m.Bytes
		}
		if m.Newest.Internal() || !s.keys.Contains(string(m.Newest.Key)) {
			continue
		}
		if err := visit(m); err != nil {
			return err
		}
	}
	return errors.Join(m.Err(), ctx.Err())
}
