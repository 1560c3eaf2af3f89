package fsm

import (
	"cmp"
	"context"
	"time"

	"github.com/settkv/sett/kv"
)

// walk iterates over the changes after revision from, up to revision to, in constant memory. next compares each change with
// the stored records, and fails with a corruption error if a change or a record is missing.
type walk struct {
	from, to kv.Revision
	// f, if not nil, is where the walk opens its images. It opens a new one after refreshAfter, so the caller must hold
	// the history after from. If f is nil, im belongs to the caller.
	f      *FSM
	im     *image // at revision to
	opened time.Time
	// stop, if not nil, returns an error when the walk must end early.
	stop func() error

	blocks  *blocks // nil until the next block is read from im
	changes []change
	covered kv.Revision // last revision of the blocks that were read
	// at and within are the position of the walk: it has returned the first within changes of revision at. The position
	// names no block, because an installed snapshot can have other block boundaries. The order of a revision's changes
	// is the same on every node.
	at     kv.Revision
	within int
}

// effect is a change, with the records that it contributes to the difference between revisions from and to of a walk.
type effect struct {
	*change
	// before is the key's record at the beginning of the walk, if this change ended it.
	before *record
	// last reports whether this is the key's last change in the walk. after is then its record at the end, nil if the key
	// is deleted.
	last  bool
	after *record
}

// walk returns a walk that follows the newest commit.
func (f *FSM) walk(from, to kv.Revision) *walk {
	return &walk{f: f, from: from, to: to, covered: from, at: from + 1}
}

// walk returns a walk up to the image's revision that reads only this image.
func (im *image) walk(ctx context.Context, from kv.Revision) *walk {
	return &walk{im: im, stop: ctx.Err, from: from, to: im.rev, covered: from, at: from + 1}
}

// close releases the walk's readers. It is idempotent.
func (w *walk) close() {
	if w.blocks != nil {
		w.blocks.close()
		w.blocks = nil
	}
	if w.f != nil && w.im != nil {
		w.im.close()
	}
}

// next returns the next change, nil after the last one.
func (w *walk) next() (*effect, error) {
	c, err := w.change()
	if c == nil {
		return nil, cmp.Or(err, w.reaches(w.to))
	}
	e := &effect{change: c}
	if e.after, e.last, err = w.im.result(c); err != nil {
		return nil, err
	}
	if c.replaced != 0 && c.replaced <= w.from {
		if e.before, err = w.im.replacedBy(c); err != nil {
			return nil, err
		}
	}
	return e, nil
}

// begins reports whether c is the first change of its key in the walk. If so, before is the record that it ended, nil if
// the key was absent.
func (w *walk) begins(c *change) (before *record, first bool, err error) {
	switch {
	case c.replaced > w.from:
		return nil, false, nil
	case c.replaced != 0:
		before, err = w.im.replacedBy(c)
		return before, true, err
	}
	// c creates the key, which an earlier change may have deleted.
	ended, err := w.im.lastEnded(c.key, c.rev-1)
	return nil, ended == nil || ended.end <= w.from, err
}

// reaches returns an error if the blocks that were read end before revision rev.
func (w *walk) reaches(rev kv.Revision) error {
	if w.covered < rev {
		return kv.Errorf(kv.CodeCorruption, "the changes of revision %d are missing", w.covered+1)
	}
	return nil
}

// change returns the next change, nil after the last one.
func (w *walk) change() (*change, error) {
	if w.from >= w.to {
		return nil, nil
	}
	if w.f != nil && time.Since(w.opened) > refreshAfter {
		im, err := w.f.reopen(w.from, w.to)
		if err != nil {
			return nil, err
		}
		w.close()
		w.im, w.opened = im, time.Now()
	}
	skip := 0
	if len(w.changes) == 0 && w.blocks == nil {
		w.blocks, skip = w.im.readBlocks(w.at), w.within
	}
	for len(w.changes) == 0 {
		block, err := w.block()
		if err != nil || block == nil {
			return nil, err
		}
		w.changes = block.changes
		for len(w.changes) > 0 && (w.changes[0].rev < w.at || w.changes[0].rev == w.at && skip > 0) {
			if w.changes[0].rev == w.at {
				skip--
			}
			w.changes = w.changes[1:]
		}
	}
	c := &w.changes[0]
	if c.rev > w.to {
		return nil, nil
	}
	w.changes = w.changes[1:]
	if c.rev != w.at {
		w.at, w.within = c.rev, 0
	}
	w.within++
	return c, nil
}

// block returns the next block, nil after the last one.
func (w *walk) block() (*block, error) {
	if w.stop != nil {
		if err := w.stop(); err != nil {
			return nil, err
		}
	}
	b, err := w.blocks.next()
	if err != nil || b == nil {
		return nil, err
	}
	if err := w.reaches(b.from - 1); err != nil {
		return nil, err
	}
	w.covered = max(w.covered, b.last)
	return b, nil
}

// result reports whether c is the last change of its key up to the image's revision. If so, rec is the record that it
// wrote, nil for a deletion.
func (im *image) result(c *change) (rec *record, last bool, err error) {
	if rec, err = im.record(c.key); err != nil {
		return nil, false, err
	}
	switch put := c.kind == kv.EventPut; {
	case rec == nil:
		it := im.versions(c.key, im.rev, true)
		defer it.Close()
		var ended kv.Revision
		if it.Next() {
			ended = revisionOfHistory(it.Key())
		} else if err := it.Err(); err != nil {
			return nil, false, err
		}
		if ended >= c.rev || !put && ended == c.replaced {
			return nil, ended < c.rev, nil
		}
	case rec.mod > c.rev:
		return nil, false, nil
	case rec.mod == c.rev && put:
		return rec, true, nil
	}
	return nil, false, kv.Errorf(kv.CodeCorruption, "the records of a key lack the change of revision %d", c.rev)
}

// replacedBy returns the record that c has ended.
func (im *image) replacedBy(c *change) (*record, error) {
	rec, err := im.get(im.state.set.historyKey(c.key, c.replaced))
	if err == nil && rec == nil {
		err = kv.Errorf(kv.CodeCorruption, "the record that revision %d ended is missing", c.rev)
	}
	return rec, err
}
