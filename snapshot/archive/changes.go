package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"sort"
	"time"

	"github.com/settkv/sett/internal/manifest"
	"github.com/settkv/sett/kv"
)

const (
	// A journal is read forwards and listed backwards. If its summaries exceed pageBytes, it is read several times.
	pageBytes = 32 << 20
	// namedKeysBytes bounds the keys that one summary names.
	namedKeysBytes = 1 << 20
	// summaryBytes and changedKeyBytes estimate the memory of a summary and of one of its keys, without their texts.
	summaryBytes    = 256
	changedKeyBytes = 48
)

// Run is a sequence of revisions whose changes are all in journals: those after After, up to End.
type Run struct {
	After kv.Revision
	End   Point
	// first and last are the cluster times of its first journal and of End.
	first, last time.Time
}

// ErrGap means that a list is incomplete, because it spans revisions between two runs.
var ErrGap = errors.New("the list is incomplete")

// Runs returns the runs in order. The changes between two of them are not at the target.
func (a *Archive) Runs() (runs []Run) {
	byBase := func(a, b File) int { return cmp.Compare(a.Base, b.Base) }
	for _, j := range slices.SortedFunc(slices.Values(a.journals), byBase) {
		switch last := len(runs) - 1; {
		case j.Base == j.Revision:
		case last < 0 || j.Base > runs[last].End.Revision:
			runs = append(runs, Run{j.Base, a.Shown(Point{j.Revision, j.Time}), j.Time, j.Time})
		case j.Revision > runs[last].End.Revision:
			runs[last].End, runs[last].last = a.Shown(Point{j.Revision, j.Time}), j.Time
		}
	}
	return runs
}

// Changes calls visit with pages of the revisions that q selects, the newest first. q.Limit bounds all pages together,
// unless it is 0. Each journal is verified before its revisions are listed. It returns ErrGap after the last page.
func (a *Archive) Changes(ctx context.Context, q kv.ChangesQuery, visit func([]kv.RevisionSummary) error) error {
	span, err := a.clusterSpan(ctx, q.Since, q.Until)
	if err != nil {
		return err
	}
	q.Since, q.Until = span.First, span.Last
	l := lister{a: a, q: q, matches: q.Matcher(), left: cmp.Or(q.Limit, math.MaxInt), visit: visit}
	files := a.selectJournals(&q.Selection)
	for i, d := range a.downloads(ctx, files) {
		if err := l.list(ctx, files[i], d); err != nil {
			return err
		}
		if l.left == 0 {
			q.From = max(q.From, files[i].Base+1) // no older revision is wanted
			break
		}
	}
	return a.checkGaps(&q.Selection)
}

// checkGaps returns ErrGap for the newest gap that q, which has cluster times, selects revisions of.
func (a *Archive) checkGaps(q *kv.Selection) error {
	runs := a.Runs()
	for i := len(runs) - 1; i > 0; i-- {
		before, after := runs[i-1], runs[i]
		early := after.After < q.From || after.first.Before(q.Since)
		late := q.To != 0 && before.End.Revision >= q.To || !q.Until.IsZero() && !q.Until.After(before.last)
		if !early && !late {
			return fmt.Errorf("%w: the target lacks the revisions %d..%d, as after an outage or a restore; "+
				"select earlier or later ones, with FIRST..LAST, --since or --until", ErrGap, before.End.Revision+1, after.After)
		}
	}
	return nil
}

// selectJournals returns the journals that may have changes of q according to their names, the newest first.
func (a *Archive) selectJournals(q *kv.Selection) (files []File) {
	for i, j := range slices.Backward(a.journals) {
		early := j.Revision < q.From || j.Time.Before(q.Since)
		late := q.To != 0 && j.Base >= q.To
		if i > 0 && !q.Until.IsZero() {
			late = a.journals[i-1].Revision <= j.Base && a.journals[i-1].Time.After(q.Until)
		}
		if j.Base < j.Revision && !early && !late {
			files = append(files, j)
		}
	}
	return files
}

// lister lists the changes of journals, from the newest journal to the oldest.
type lister struct {
	a       *Archive
	q       kv.ChangesQuery
	matches func(key string) bool
	visit   func([]kv.RevisionSummary) error
	left    int // revisions
	// newer is the manifest of the last journal that was listed, and base is its base.
	newer *manifest.Manifest
	base  kv.Revision
}

// list lists the revisions of j that no newer journal has had. It closes d, which is the download of j.
func (l *lister) list(ctx context.Context, j File, d download) error {
	to := min(j.Revision, cmp.Or(l.q.To, j.Revision))
	if l.newer != nil && l.newer.Continues(j.Revision, j.Time) {
		to = min(to, l.base)
	}
	for ; to > j.Base; d = <-l.a.fetch(ctx, j) {
		p := page{limit: l.left, keys: l.q.Keys}
		if d.err == nil {
			d.err = l.read(&p, j, d.buffered, to)
		}
		d.close()
		if d.err != nil {
			return &FileError{j.Name(), d.err}
		}
		slices.Reverse(p.list)
		l.left -= len(p.list)
		err := l.visit(p.list)
		if err != nil || l.left == 0 || p.dropped == 0 {
			return err
		}
		to = p.dropped
	}
	d.close()
	return nil
}

// read adds the selected changes of a journal up to revision to.
func (l *lister) read(p *page, j File, r io.Reader, to kv.Revision) error {
	b, m, err := j.Read(r, l.a.secret)
	if err != nil {
		return err
	}
	l.newer, l.base = m, j.Base
	for b.Next() {
		e := b.Entry()
		rev := e.Item.ModRevision
		if e.Item.Key == "" || rev < l.q.From || rev > to || !l.matches(e.Item.Key) {
			continue
		}
		at := madeAt(m, rev)
		if at.Before(l.q.Since.Truncate(time.Millisecond)) || !l.q.Until.IsZero() && at.After(l.q.Until) {
			continue
		}
		by, known := m.Authors.Of(rev)
		if !known && (l.q.Author != "" || e.Deleted && l.wants(kv.ChangeExpire) && !l.wants(kv.ChangeDelete)) {
			return errNoAuthors
		}
		k := kv.ChangedKey{Key: e.Item.Key, Kind: kindOf(e, by)}
		if l.wants(k.Kind) && (l.q.Author == "" || l.q.Author == by.Name) {
			p.add(rev, kv.Attribution{Time: l.a.TimeOfDay(at), Author: by.Name, Cause: by.Cause}, k)
		}
	}
	return b.Err()
}

var errNoAuthors = errors.New("version 0.1.0 has saved it without authors, and with each expiry as a delete; " +
	"select later changes, or leave that filter out")

func (l *lister) wants(k kv.ChangeKind) bool {
	return len(l.q.Kinds) == 0 || slices.Contains(l.q.Kinds, k)
}

func kindOf(e *kv.BackupEntry, by manifest.Author) kv.ChangeKind {
	switch {
	case e.Deleted && by.Expiry:
		return kv.ChangeExpire
	case e.Deleted:
		return kv.ChangeDelete
	case e.Item.CreateRevision == e.Item.ModRevision:
		return kv.ChangeCreate
	}
	return kv.ChangeUpdate
}

// madeAt returns the time of a revision of a journal. Without a tick, that is the journal's own time.
func madeAt(m *manifest.Manifest, rev kv.Revision) time.Time {
	i := sort.Search(len(m.Ticks), func(i int) bool { return m.Ticks[i].From > rev })
	if i == 0 {
		return m.Time
	}
	return time.UnixMilli(int64(m.Ticks[i-1].Millis)).UTC()
}

// page keeps the summaries of the last revisions that were added.
type page struct {
	limit, keys int // the most revisions, and the most keys that each of them names
	list        []kv.RevisionSummary
	sizes       []int // of the elements of list
	bytes       int   // the sum of sizes
	named       int   // the bytes of the last revision's keys
	// dropped is the newest revision that did not fit, or 0.
	dropped kv.Revision
}

func (p *page) add(rev kv.Revision, by kv.Attribution, k kv.ChangedKey) {
	if len(p.list) == 0 || p.list[len(p.list)-1].Revision != rev {
		p.list = append(p.list, kv.RevisionSummary{Revision: rev, Attribution: by})
		p.sizes = append(p.sizes, 0)
		p.named = 0
		p.grow(summaryBytes + len(k.Key)) // the prefix is a part of this key
	}
	s := &p.list[len(p.list)-1]
	s.Add(k)
	p.named += len(k.Key)
	if len(s.Keys) < p.keys && p.named <= namedKeysBytes {
		s.Keys = append(s.Keys, k)
		p.grow(changedKeyBytes + len(k.Key))
	}
}

// grow adds n bytes to the last summary, and drops the oldest ones until the page is within its limits.
func (p *page) grow(n int) {
	p.sizes[len(p.sizes)-1] += n
	p.bytes += n
	for len(p.list) > p.limit || p.bytes > pageBytes && len(p.list) > 1 {
		p.dropped = p.list[0].Revision
		p.bytes -= p.sizes[0]
		p.list[0] = kv.RevisionSummary{}
		p.list, p.sizes = p.list[1:], p.sizes[1:]
	}
}
