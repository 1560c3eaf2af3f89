package fsm

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/settkv/sett/engine"
	"github.com/settkv/sett/kv"
)

// image reads the data at revision rev from one commit of the engine. It needs history only if rev is older than the
// commit.
type image struct {
	r     *engine.Reader
	state state // of the commit
	rev   kv.Revision
	fresh fresh // pieces that are not committed yet; nil for reads

	// cached is set if current records may come from the engine's cache. Code that verifies the data reads the disk.
	cached bool

	values *sharedValues // for reads of clients, else nil
	// skipped, if not nil, is called for each key that a scan passes because it was absent at rev. exists reports whether the
	// key is in the commit. An error ends the scan.
	skipped func(key string, exists bool) error
}

func (im *image) close()       { im.r.Close() }
func (im *image) newest() bool { return im.rev >= im.state.rev }

// read opens the newest commit.
func (f *FSM) read() (*image, error) {
	if err := f.err(); err != nil {
		return nil, err
	}
	r, err := f.store.Engine().Read()
	if errors.Is(err, engine.ErrClosed) {
		return nil, errSwitching()
	}
	if err != nil {
		return nil, fmt.Errorf("read the data store: %w", err)
	}
	s, err := decodeState(r.State())
	if err != nil {
		r.Close()
		return nil, err
	}
	return &image{r: r, state: s, rev: s.rev}, nil
}

// imageAt opens the data at rev; 0 means the newest revision. It returns compacted if the history of rev is gone, and
// invalid-argument if rev is in the future.
func (f *FSM) imageAt(rev kv.Revision) (*image, error) {
	im, err := f.read()
	if err != nil {
		return nil, err
	}
	im.values = &f.values
	if rev == 0 {
		return im, nil
	}
	if err := im.readable(rev, 0); err != nil {
		im.close()
		return nil, err
	}
	im.rev = rev
	return im, nil
}

// past returns an image at the earlier revision rev. It shares im's reader, so close only im. Its scans call visit for
// each key that they skip.
//
// Invariant (bounded apply): if a skipped key was deleted at or before the compaction revision, it counts as 0 keys.
// Nodes trim its history at different times, and all of them must reach the same count.
func (im *image) past(rev kv.Revision, visit func(keys int) error) *image {
	past := *im
	past.rev, past.skipped = rev, func(key string, exists bool) error {
		if !exists {
			if last, err := im.lastEnded(key, im.state.rev); last == nil || last.end <= im.state.compact {
				return cmp.Or(err, visit(0))
			}
		}
		return visit(1)
	}
	return &past
}

// readable returns an error if rev is in the future, or older than the kept history or than oldest.
func (im *image) readable(rev, oldest kv.Revision) error {
	s := im.state
	switch s.compact = max(s.compact, oldest); {
	case rev > s.rev:
		return errFuture(rev, s.rev)
	case rev < s.compact:
		return s.compacted(rev)
	}
	return nil
}

func errFuture(rev, newest kv.Revision) *kv.Error {
	e := kv.Errorf(kv.CodeInvalidArgument, "revision %d is in the future, the newest is %d", rev, newest)
	e.Reason = kv.ReasonFutureRevision
	return e
}

// reopen opens the newest commit at revision to, for a reader that holds the history after revision from.
func (f *FSM) reopen(from, to kv.Revision) (*image, error) {
	im, err := f.imageAt(0)
	if err != nil {
		return nil, err
	}
	if from < im.state.trimmed || to > im.state.rev || !f.holds.keeps(from) {
		// The hold has expired, or an installed snapshot has replaced the history.
		im.close()
		return nil, im.state.compacted(from)
	}
	im.rev = to
	return im, nil
}

// errSwitching is returned to reads while an installed snapshot replaces the database.
func errSwitching() error {
	return &kv.Error{Code: kv.CodeNotReady, Msg: "this node is switching to a newer copy of the data; try again", RetryAfter: time.Second}
}

// compacted returns the error for a read of revision rev, which is no longer kept.
func (s *state) compacted(rev kv.Revision) error {
	e := kv.Errorf(kv.CodeCompacted, "that revision is no longer kept; the oldest is %d", s.compact)
	e.OldestRevision = s.compact
	if rev < s.base && s.base > firstRevision {
		e.RestoredAt = s.base
		e.Msg = fmt.Sprintf("a backup was restored at revision %d, and no earlier revision is kept; the oldest is %d", s.base, s.compact)
	}
	return e
}

// decode decodes a record. Restored records are stored without a revision; theirs is the first one of the data set.
func (im *image) decode(v []byte) (*record, error) {
	rec, err := decodeRecord(v)
	if err != nil {
		return nil, corrupt(err, "the record of a key cannot be read")
	}
	if rec.mod == 0 {
		rec.create, rec.mod = im.state.base, im.state.base
	}
	return rec, nil
}

// get returns the record under a key of the store, nil if there is none.
func (im *image) get(k []byte) (*record, error) {
	get := (*engine.Reader).Get
	if im.cached && k[0] == spaceCurrent {
		get = (*engine.Reader).GetCached
	}
	v, found, err := get(im.r, k)
	if err != nil || !found {
		return nil, err
	}
	return im.decode(v)
}

// record returns the key's record at the image's revision, nil if the key is absent.
func (im *image) record(key string) (*record, error) {
	rec, err := im.get(im.state.set.currentKey(key))
	switch {
	case err != nil || rec != nil && rec.mod <= im.rev:
		return rec, err
	case im.newest():
		return nil, nil
	}
	return im.ended(key)
}

// versions iterates over the key's history from the newest record that was written at revision rev or before.
func (im *image) versions(key string, rev kv.Revision, keysOnly bool) *engine.Iterator {
	return im.r.Scan(engine.ScanOptions{Start: im.state.set.historyKey(key, rev), End: im.state.set.historyEnd(key), KeysOnly: keysOnly})
}

// lastEnded returns the newest record in the key's history that was written at revision rev or before, nil if there is none.
func (im *image) lastEnded(key string, rev kv.Revision) (*record, error) {
	it := im.versions(key, rev, false)
	defer it.Close()
	if !it.Next() {
		return nil, it.Err()
	}
	return im.decode(slices.Clone(it.Value()))
}

// ended returns the record in the key's history that was current at the image's revision, nil if there was none.
func (im *image) ended(key string) (*record, error) { return im.current(im.lastEnded(key, im.rev)) }

// current returns a record of the history, or nil if it had ended by the image's revision.
func (im *image) current(rec *record, err error) (*record, error) {
	if rec == nil || rec.end <= im.rev {
		return nil, err
	}
	return rec, nil
}

// version returns the record that revision mod wrote for the key, from the current records or the history. It returns
// nil if the record was trimmed.
func (im *image) version(key string, mod kv.Revision) (*record, error) {
	if rec, err := im.get(im.state.set.currentKey(key)); err != nil || rec != nil && rec.mod == mod {
		return rec, err
	}
	return im.get(im.state.set.historyKey(key, mod))
}

// recordScan iterates over the records of a range at the image's revision. For a past revision it merges the current
// records with the history, which also contains the keys that were deleted since then.
type recordScan struct {
	im      *image
	reverse bool
	current cursor
	past    cursor // unused for the newest revision
	// ahead reports whether the past's iterator already stands on the key after past.key.
	ahead bool
}

// cursor is one of the two sources. Its entry stays valid until the cursor advances.
type cursor struct {
	it   *engine.Iterator // nil: no source
	key  string
	used bool // the entry was consumed, or there is none yet
	end  bool
}

// nearby is the number of versions of a key that a scan of the past steps over before it seeks. One seek takes about as
// long as that many steps.
const nearby = 8

func (im *image) scan(r kv.Range, reverse bool) *recordScan {
	s := &recordScan{im: im, reverse: reverse, current: cursor{used: true}, past: cursor{end: true}}
	start, end := im.state.set.currentRange(r)
	s.current.it = im.r.Scan(engine.ScanOptions{Start: start, End: end, Reverse: reverse})
	if !im.newest() {
		start, end = im.state.set.historyRange(r)
		s.past = cursor{used: true, it: im.r.Scan(engine.ScanOptions{Start: start, End: end, Reverse: reverse, KeysOnly: true})}
	}
	return s
}

func (s *recordScan) close() {
	s.current.it.Close()
	if s.past.it != nil {
		s.past.it.Close()
	}
}

// seek positions the scan. The next call of next returns the first key at or after key, or, in a reverse scan, the
// first key before it.
func (s *recordScan) seek(key string) {
	to := func(c *cursor, k []byte) {
		if c.end || !c.used && (c.key >= key) != s.reverse {
			return
		}
		c.it.Seek(k)
		c.used = true
		s.ahead = s.ahead && c != &s.past
	}
	to(&s.current, s.im.state.set.currentKey(key))
	to(&s.past, s.im.state.set.historyStart(key))
}

// next returns the next key and its record. The record's value is valid until the next call. rec is nil at the end.
func (s *recordScan) next() (key string, rec *record, err error) {
	for {
		if err := s.advance(); err != nil {
			return "", nil, err
		}
		c, p := &s.current, &s.past
		if c.end && p.end {
			return "", nil, nil
		}
		order := strings.Compare(c.key, p.key)
		if s.reverse {
			order = -order
		}
		switch {
		case p.end:
			order = -1
		case c.end:
			order = 1
		}
		key, rec = c.key, nil
		if order > 0 {
			key = p.key
		}
		if order <= 0 {
			c.used = true
			if rec, err = s.im.decode(c.it.Value()); err != nil {
				return "", nil, err
			}
			if rec.mod > s.im.rev {
				rec = nil
			}
		}
		if order >= 0 {
			p.used = true
			if rec == nil {
				if rec, err = s.ended(key); err != nil {
					return "", nil, err
				}
			}
		}
		if rec != nil {
			return key, rec, nil
		}
		if s.im.skipped != nil {
			if err := s.im.skipped(key, order <= 0); err != nil {
				return "", nil, err
			}
		}
	}
}

// advance moves each cursor whose entry was consumed to its next entry.
func (s *recordScan) advance() error {
	if c := &s.current; c.used && !c.end {
		if c.end = !c.it.Next(); c.end {
			if err := c.it.Err(); err != nil {
				return err
			}
		} else {
			_, key := splitKey(c.it.Key())
			c.key, c.used = string(key), false
		}
	}
	if p := &s.past; p.used && !p.end {
		if err := s.pass(); err != nil || p.end {
			return err
		}
		var ok bool
		if p.key, ok = keyOfHistory(p.it.Key()); !ok {
			return kv.Errorf(kv.CodeCorruption, "the history has a malformed key")
		}
		p.used, s.ahead = false, false
	}
	return nil
}

// pass moves the past's iterator beyond all versions of its key.
func (s *recordScan) pass() error {
	p := &s.past
	if s.ahead {
		return nil
	}
	for range nearby {
		if p.end = !p.it.Next(); p.end {
			return p.it.Err()
		}
		if p.key == "" || !ofHistory(p.it.Key(), p.key) {
			return nil
		}
	}
	if s.reverse {
		p.it.Seek(s.im.state.set.historyKey(p.key, math.MaxUint64))
	} else {
		p.it.Seek(s.im.state.set.historyEnd(p.key))
	}
	p.end = !p.it.Next()
	return p.it.Err()
}

// ended returns the record of the past's key that was current at the image's revision, nil if there was none.
func (s *recordScan) ended(key string) (*record, error) {
	p := &s.past
	if s.reverse || s.ahead {
		return s.im.ended(key)
	}
	for range nearby {
		k := p.it.Key()
		if mod := revisionOfHistory(k); mod <= s.im.rev {
			return s.im.current(s.im.get(k))
		}
		if p.end = !p.it.Next(); p.end {
			return nil, p.it.Err()
		}
		if s.ahead = !ofHistory(p.it.Key(), key); s.ahead {
			return nil, nil
		}
	}
	return s.im.ended(key)
}
