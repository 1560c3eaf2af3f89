package blackbox

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
)

// Outcome is the outcome of one write.
type Outcome byte

// The outcomes. The ledger's file contains their letters.
const (
	Acked      Outcome = 'A' // the status was 2xx
	NotApplied Outcome = 'N' // the outcome was "not-applied", or nothing was sent
	Unknown    Outcome = 'U' // the outcome is unknown
)

// Record is one finished write. SizeBytes is -1 for a delete. Revision is the revision that the
// write made. It is valid for Acked only; 0 means that the write changed nothing, because it
// deleted an absent key.
type Record struct {
	Outcome   Outcome
	Key       string
	Seq       uint64
	SizeBytes int
	Revision  uint64
}

// Counts has the number of writes of each outcome, and the number of checked reads.
type Counts struct {
	Acked, NotApplied, Unknown, Reads int
}

// String returns the counts as one line for people.
func (c Counts) String() string {
	return fmt.Sprintf("%d acknowledged, %d not applied, %d of unknown outcome, %d checked reads", c.Acked, c.NotApplied, c.Unknown, c.Reads)
}

// history holds the possible states of one key. last is the newest acknowledged write. unknown has
// the writes of unknown outcome. Each may take effect at any time after it was sent, even after a
// later acknowledged write.
type history struct {
	last    *Record
	unknown []Record
	acked   int
	deletes bool
}

// Ledger records the outcome of every write of a Load. It is safe for concurrent use.
type Ledger struct {
	mu         sync.Mutex
	keys       map[string]*history
	byRevision map[uint64]string
	counts     Counts
	violations []string
	sink       io.Writer
}

// NewLedger returns an empty ledger. If sink is not nil, Add also writes each record to it, as one
// line, before it returns.
func NewLedger(sink io.Writer) *Ledger {
	return &Ledger{keys: map[string]*history{}, byRevision: map[uint64]string{}, sink: sink}
}

// ReadLedger reads the records that another ledger wrote to its sink. It returns an error if the
// last line is truncated, because the outcome of that write is lost.
func ReadLedger(r io.Reader) (*Ledger, error) {
	l := NewLedger(nil)
	sc := bufio.NewScanner(r)
	for n := 1; sc.Scan(); n++ {
		text := sc.Text()
		if bad, ok := strings.CutPrefix(text, "! "); ok {
			l.violations = append(l.violations, bad)
			continue
		}
		var rec Record
		if _, err := fmt.Sscanf(text, "%c %s %d %d %d .", &rec.Outcome, &rec.Key, &rec.Seq, &rec.SizeBytes, &rec.Revision); err != nil {
			return nil, fmt.Errorf("read ledger, line %d %q: %w", n, text, err)
		}
		l.Add(rec)
	}
	return l, sc.Err()
}

// Add records a finished write.
func (l *Ledger) Add(rec Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.sink != nil {
		// The dot at the end makes a truncated line detectable.
		if _, err := fmt.Fprintf(l.sink, "%c %s %d %d %d .\n", rec.Outcome, rec.Key, rec.Seq, rec.SizeBytes, rec.Revision); err != nil {
			l.violateLocked("write the ledger's file: %v", err)
		}
	}
	h := l.keys[rec.Key]
	if h == nil {
		h = &history{}
		l.keys[rec.Key] = h
	}
	h.deletes = h.deletes || rec.SizeBytes < 0
	switch rec.Outcome {
	case Acked:
		l.counts.Acked++
		h.acked++
		l.checkRevisionLocked(rec, h)
		h.last = &rec
	case Unknown:
		l.counts.Unknown++
		h.unknown = append(h.unknown, rec)
	default:
		l.counts.NotApplied++
	}
}

func (l *Ledger) checkRevisionLocked(rec Record, h *history) {
	if rec.Revision == 0 {
		return
	}
	if other, taken := l.byRevision[rec.Revision]; taken {
		l.violateLocked("revision %d was given to two acknowledged writes, of %s and of %s", rec.Revision, other, rec.Key)
	}
	l.byRevision[rec.Revision] = rec.Key
	if h.last != nil && rec.Revision <= h.last.Revision {
		l.violateLocked("%s: write %d has revision %d, an earlier one has %d", rec.Key, rec.Seq, rec.Revision, h.last.Revision)
	}
}

// Violate records a violation of a rule that was found during the load.
func (l *Ledger) Violate(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.violateLocked(format, args...)
}

// maxViolations is the number of violations that a ledger keeps. One bug can cause one for each
// request.
const maxViolations = 50

func (l *Ledger) violateLocked(format string, args ...any) {
	if len(l.violations) > maxViolations {
		return
	}
	text := fmt.Sprintf(format, args...)
	if len(l.violations) == maxViolations {
		text = "and more, which are not listed"
	}
	l.violations = append(l.violations, text)
	if l.sink != nil {
		// Ignore the error: the violation is also in memory, and Add reports a failing sink.
		_, _ = fmt.Fprintf(l.sink, "! %s\n", strings.ReplaceAll(text, "\n", " "))
	}
}

// Violations returns the violations so far.
func (l *Ledger) Violations() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return append([]string(nil), l.violations...)
}

// Counts returns the counts so far.
func (l *Ledger) Counts() Counts {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.counts
}

// Keys returns every key with a write, in random order.
func (l *Ledger) Keys() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Collect(maps.Keys(l.keys))
}

// Seen is the result of a read of one key.
type Seen struct {
	Exists   bool
	Value    []byte
	Revision uint64 // mod revision
	Version  uint64
}

// Check compares the result of a read with the possible states of the key. It returns the
// violation, or "" if there is none. No write of the key may be in flight.
func (l *Ledger) Check(key string, seen Seen) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	h := l.keys[key]
	if h == nil {
		if seen.Exists {
			return key + ": exists, and nobody wrote it"
		}
		return ""
	}
	if bad := h.checkValue(key, seen); bad != "" {
		return bad
	}
	if seen.Exists && !h.deletes {
		least, most := uint64(h.acked), uint64(h.acked+len(h.unknown))
		if seen.Version < least || seen.Version > most {
			return fmt.Sprintf("%s: version %d after %d acknowledged puts and %d of unknown outcome", key, seen.Version, h.acked, len(h.unknown))
		}
	}
	return ""
}

func (h *history) checkValue(key string, seen Seen) string {
	switch {
	case h.last == nil && !seen.Exists:
		return ""
	case h.last != nil && h.last.matches(seen):
		// An absent key has no revision to compare.
		if seen.Exists && seen.Revision != h.last.Revision {
			return fmt.Sprintf("%s: mod revision %d, acknowledged with %d", key, seen.Revision, h.last.Revision)
		}
		return ""
	}
	for i := range h.unknown {
		if h.unknown[i].matches(seen) {
			return ""
		}
	}
	want := "nothing"
	if h.last != nil {
		want = h.last.describe()
	}
	return fmt.Sprintf("%s: want %s, or one of %d of unknown outcome; found %s", key, want, len(h.unknown), describeSeen(seen))
}

func (r *Record) matches(seen Seen) bool {
	if r.SizeBytes < 0 {
		return !seen.Exists
	}
	return seen.Exists && bytes.Equal(seen.Value, value(r.Key, r.Seq, r.SizeBytes))
}

func (r *Record) describe() string {
	if r.SizeBytes < 0 {
		return fmt.Sprintf("absence (deleted by write %d at revision %d)", r.Seq, r.Revision)
	}
	return fmt.Sprintf("write %d (%d bytes, revision %d)", r.Seq, r.SizeBytes, r.Revision)
}

func describeSeen(s Seen) string {
	if !s.Exists {
		return "absence"
	}
	head := s.Value[:min(len(s.Value), 48)]
	return fmt.Sprintf("%d bytes %q… at revision %d", len(s.Value), head, s.Revision)
}
