package fsm

import (
	"strings"
	"time"

	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/kv"
)

// Scanner iterates over a range at one revision. It is not safe for concurrent use, uses constant memory, and must be
// closed. It holds history for a bounded time only. A longer scan ends with kv.ErrCompacted; it never omits keys.
type Scanner struct {
	hold    *budget.Hold
	rd      *Reader
	q       kv.Scan // rest of the scan
	release func()
	im      *mvcc.Image
	opened  time.Time
	scan    *mvcc.RecordScan
	entry   kv.ScanEntry
	begun   bool // entry is the last result
	err     error
}

// Scan starts a scan of q at revision rev; 0 means the newest. It returns compacted if the history of rev is gone, and
// invalid-argument if rev is in the future. Keys with a common prefix that is rolled up are skipped with one seek.
func (rd *Reader) Scan(q kv.Scan, rev kv.Revision) (*Scanner, error) {
	im, err := rd.imageAt(rev)
	if err != nil {
		return nil, err
	}
	release, ok := rd.holds.take(im.Rev, maxHold)
	if !ok {
		im.Close()
		return nil, im.State.Compacted(im.Rev)
	}
	im.Cached = true
	s := rd.scanHeld(im, q)
	s.release = release
	return s, nil
}

// scanHeld returns a scanner that owns im. The caller holds the history of its revision.
func (rd *Reader) scanHeld(im *mvcc.Image, q kv.Scan) *Scanner {
	s := &Scanner{rd: rd, q: q, release: func() {}}
	s.read(im)
	return s
}

func (s *Scanner) read(im *mvcc.Image) {
	s.im, s.opened = im, time.Now()
	s.scan = im.Scan(s.q.Range, s.q.Reverse)
	s.scan.Reused = new(mvcc.Record)
}

// Admit charges each value that Next reads to h, until the following call of Next.
func (s *Scanner) Admit(h *budget.Hold) { s.hold = h }

// Revision returns the revision of all results.
func (s *Scanner) Revision() kv.Revision { return s.im.Rev }

// Entry returns the current result. Its value is valid until the next call of Next.
func (s *Scanner) Entry() *kv.ScanEntry { return &s.entry }

// Image implements backupstream.Scanner.
func (s *Scanner) Image() *mvcc.Image { return s.im }

// Err returns the error that ended the scan, nil at the end of the range.
func (s *Scanner) Err() error { return s.err }

// Close releases the scan. It is idempotent.
func (s *Scanner) Close() {
	if s.release == nil {
		return
	}
	s.release()
	s.release = nil
	s.scan.Close()
	s.im.Close()
	s.entry.Item.Value = nil
}

// Next moves to the next result and reports whether there is one.
func (s *Scanner) Next() bool {
	if s.release == nil {
		return false
	}
	ok, err := s.next()
	if !ok || err != nil {
		s.err = s.rd.failIfCorrupt(err)
		s.Close()
		return false
	}
	return true
}

func (s *Scanner) next() (bool, error) {
	old, rolled := time.Since(s.opened) > mvcc.RefreshAfter, s.begun && s.entry.CommonPrefix != ""
	if s.begun && (old || rolled) {
		var ok bool
		if s.q, ok = s.q.Rest(s.entry); !ok {
			return false, nil
		}
	}
	switch {
	case old:
		im, err := s.rd.reopen(s.im.Rev, s.im.Rev)
		if err != nil {
			return false, err
		}
		if im.State.Set != s.im.State.Set {
			im.Close()
			return false, mvcc.ErrRecopied(im.Rev)
		}
		im.Cached, im.Uncopied = s.im.Cached, s.im.Uncopied
		s.scan.Close()
		s.im.Close()
		s.read(im)
	case rolled && s.q.Reverse:
		s.scan.Seek(s.q.Range.End)
	case rolled:
		s.scan.Seek(s.q.Range.Start)
	}
	key, rec, err := s.scan.Next()
	if err != nil || rec == nil {
		return false, err
	}
	s.begun = true
	if !s.q.Match.Matches(key) {
		s.entry = kv.ScanEntry{Item: kv.Item{Key: key}, Skipped: true}
		return true, nil
	}
	if s.q.Delimiter != "" && len(key) > len(s.q.Prefix) {
		if i := strings.Index(key[len(s.q.Prefix):], s.q.Delimiter); i >= 0 {
			s.entry = kv.ScanEntry{CommonPrefix: key[:len(s.q.Prefix)+i+len(s.q.Delimiter)]}
			return true, nil
		}
	}
	s.entry.Item.Value = nil
	if !s.q.KeysOnly {
		err = rec.Admit(s.hold)
		if err == nil {
			rec.Value, err = s.im.Value(rec)
		}
	}
	s.entry.CommonPrefix, s.entry.Skipped = "", false
	rec.Fill(&s.entry.Item, key)
	rec.Value = nil // the entry alone keeps a big value
	if s.q.KeysOnly {
		s.entry.Item.Value = nil
	}
	if s.q.Sizes {
		s.entry.Item.OmittedBytes = int(rec.Size) - len(s.entry.Item.Value)
	}
	return true, err
}
