package integrity

import (
	"cmp"
	"context"
	"slices"

	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/kv"
)

// scrubPageBytes is the size of the data that one step of scrubbing reads.
const scrubPageBytes = 1 << 20

// Scrub computes the digest again from the data on disk, page by page, while writes continue. Its digest covers the
// keys before next at their newest revision: each commit also updates it for changed keys in that range. At the end it
// must equal the digest that was updated with each change.
type Scrub struct {
	// tables verifies the checksums of the table files. It comes first and also covers the data outside the digest.
	tables func(size int) (read int, err error)

	// leases is the last id up to which the lease table is verified. It comes second.
	leases kv.LeaseID

	digest Digest
	keys   uint64
	next   string
	// recent contains the keys that changed while a page is being read. It is nil between pages.
	recent map[string]struct{}

	// All pages share this memory. Their garbage would make an idle node as big as a busy one.
	records map[string]*mvcc.Record
	slab    []mvcc.Record
	values  []byte
}

// NewScrub starts a scrub of a database whose data set began at revision base.
func NewScrub(e *engine.Engine, base kv.Revision) *Scrub {
	return &Scrub{tables: e.ScrubTables(), digest: Digest{Base: base}, records: map[string]*mvcc.Record{}}
}

// Page describes the records that one step has read. It is valid until the next ReadPage.
type Page struct {
	Bytes int
	end   string // the first key that it lacks, empty if there is none
}

// Changed must be called for each key that a commit changes, never at the same time as BeginPage or AddPage.
func (s *Scrub) Changed(key string, old, cur *mvcc.Record) {
	switch {
	case key < s.next:
		s.replace(key, old, cur)
	case s.recent != nil:
		s.recent[key] = struct{}{}
	}
}

func (s *Scrub) replace(key string, old, cur *mvcc.Record) {
	keys, _ := mvcc.Difference(key, old, cur)
	s.keys += keys
	s.digest.Replace(key, old, cur)
}

// Prepare verifies the next part of the table files, or after them of the lease table. It returns 0 bytes when both are done.
func (s *Scrub) Prepare(open func() (*mvcc.Image, error)) (bytes int, err error) {
	if bytes, err = s.tables(scrubPageBytes); bytes > 0 || err != nil || s.leases == mvcc.LastLease {
		return bytes, err
	}
	im, err := open()
	if err != nil {
		return 0, err
	}
	defer im.Close()
	last, bytes, err := verifyLeases(context.Background(), im, s.leases)
	if err == nil {
		s.leases = last
	}
	return bytes, err
}

// BeginPage must be called before the image for ReadPage is opened, while no commit is in progress.
func (s *Scrub) BeginPage() { s.recent = map[string]struct{}{} }

// ReadPage reads and verifies the next records. Commits may go on meanwhile.
func (s *Scrub) ReadPage(im *mvcc.Image) (p Page, err error) {
	clear(s.records)
	s.slab, s.values = s.slab[:0], s.values[:0]
	scan := im.Scan(kv.Range{Start: s.next}, false)
	scan.Reused = new(mvcc.Record)
	defer scan.Close()
	for {
		key, rec, err := scan.Next()
		if err != nil || rec == nil {
			return p, err
		}
		if p.Bytes > scrubPageBytes {
			p.end = key
			return p, nil
		}
		_, err = VerifiedValue(im, rec)
		if err := cmp.Or(err, verifyIndexes(im, key, rec)); err != nil {
			return p, err
		}
		s.records[key] = s.keep(*rec)
		p.Bytes += len(key) + int(rec.Size) + 64
	}
}

// keep returns a copy of rec that lasts until the next page.
func (s *Scrub) keep(rec mvcc.Record) *mvcc.Record {
	if len(rec.Value) > 0 {
		s.values = append(s.values, rec.Value...)
		rec.Value = s.values[len(s.values)-len(rec.Value):]
	}
	rec.Runs = slices.Clone(rec.Runs)
	s.slab = append(s.slab, rec)
	return &s.slab[len(s.slab)-1]
}

// AddPage adds a page to the digest, and reports whether it was the last one. It reads the keys that have changed since
// BeginPage again from im, which must be the newest commit until AddPage returns.
func (s *Scrub) AddPage(p Page, im *mvcc.Image) (last bool, err error) {
	for key := range s.recent {
		if p.end != "" && key >= p.end {
			continue
		}
		s.records[key], err = im.Record(key)
		if err != nil {
			return false, err
		}
	}
	for key, rec := range s.records {
		s.replace(key, nil, rec)
	}
	s.next, s.recent = p.end, nil
	return p.end == "", nil
}

// Part returns which fraction of so many keys the scrub has verified.
func (s *Scrub) Part(keys uint64) float64 { return min(1, float64(s.keys)/float64(max(1, keys))) }

// Match returns a corruption error if a complete scrub differs from the state and its digest.
func (s *Scrub) Match(want *mvcc.State, g *Digest) error {
	if s.keys != want.Keys || !s.digest.Equal(g) {
		return digestMismatch(s.keys, want.Keys, want.Rev)
	}
	return nil
}
