package fsm

import (
	"strings"
	"time"

	"github.com/settkv/sett/kv"
)

// refreshAfter is how long a scan reads from one commit. It then continues in the newest commit, at the same revision.
// An open reader of an old commit would keep the data store from dropping overwritten data.
const refreshAfter = time.Second

// Scanner iterates over a range at one revision. It is not safe for concurrent use, uses constant memory, and must be
// closed. It holds history for a bounded time only. A longer scan ends with kv.ErrCompacted; it never omits keys.
type Scanner struct {
	admitted
	f       *FSM
	q       kv.Scan // rest of the scan
	release func()
	im      *image
	opened  time.Time
	scan    *recordScan
	entry   kv.ScanEntry
	begun   bool // entry is the last result
	err     error
}

// Scan starts a scan of q at revision rev; 0 means the newest. It returns compacted if the history of rev is gone, and
// invalid-argument if rev is in the future. Keys with a common prefix that is rolled up are skipped with one seek.
func (f *FSM) Scan(q kv.Scan, rev kv.Revision) (*Scanner, error) { return f.scanFor(q, rev, maxHold) }

// scanFor is like Scan, and the scanner can hold history for the time hold.
func (f *FSM) scanFor(q kv.Scan, rev kv.Revision, hold time.Duration) (*Scanner, error) {
	im, err := f.imageAt(rev)
	if err != nil {
		return nil, err
	}
	release, ok := f.holds.take(im.rev, hold)
	if !ok {
		im.close()
		return nil, im.state.compacted(im.rev)
	}
	s := &Scanner{f: f, q: q, release: release}
	s.read(im)
	return s, nil
}

func (s *Scanner) read(im *image) {
	s.im, s.opened = im, time.Now()
	s.scan = im.scan(s.q.Range, s.q.Reverse)
}

// Revision returns the revision of all results.
func (s *Scanner) Revision() kv.Revision { return s.im.rev }

// Entry returns the current result. Its value is valid until the next call of Next.
func (s *Scanner) Entry() *kv.ScanEntry { return &s.entry }

// Err returns the error that ended the scan, nil at the end of the range.
func (s *Scanner) Err() error { return s.err }

// Close releases the scan. It is idempotent.
func (s *Scanner) Close() {
	if s.release == nil {
		return
	}
	s.release()
	s.release = nil
	s.scan.close()
	s.im.close()
	s.entry.Item.Value = nil
}

// Next moves to the next result and reports whether there is one.
func (s *Scanner) Next() bool {
	if s.release == nil {
		return false
	}
	ok, err := s.next()
	if !ok || err != nil {
		s.err = s.f.failIfCorrupt(err)
		s.Close()
		return false
	}
	return true
}

func (s *Scanner) next() (bool, error) {
	old, rolled := time.Since(s.opened) > refreshAfter, s.begun && s.entry.CommonPrefix != ""
	if s.begun && (old || rolled) {
		var ok bool
		if s.q, ok = s.q.Rest(s.entry); !ok {
			return false, nil
		}
	}
	switch {
	case old:
		im, err := s.f.reopen(s.im.rev, s.im.rev)
		if err != nil {
			return false, err
		}
		s.scan.close()
		s.im.close()
		s.read(im)
	case rolled && s.q.Reverse:
		s.scan.seek(s.q.Range.End)
	case rolled:
		s.scan.seek(s.q.Range.Start)
	}
	key, rec, err := s.scan.next()
	if err != nil || rec == nil {
		return false, err
	}
	s.begun = true
	if s.q.Delimiter != "" && len(key) > len(s.q.Prefix) {
		if i := strings.Index(key[len(s.q.Prefix):], s.q.Delimiter); i >= 0 {
			s.entry = kv.ScanEntry{CommonPrefix: key[:len(s.q.Prefix)+i+len(s.q.Delimiter)]}
			return true, nil
		}
	}
	s.entry.Item.Value = nil
	if !s.q.KeysOnly {
		if err = s.admit(rec); err == nil {
			rec.value, err = s.im.value(rec)
		}
	}
	s.entry = kv.ScanEntry{Item: *rec.item(key)}
	if s.q.KeysOnly {
		s.entry.Item.Value = nil
	}
	return true, err
}
