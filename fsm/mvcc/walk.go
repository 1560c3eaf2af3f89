package mvcc

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/kv"
)

// RefreshAfter is how long a scan reads from one commit. It then continues in the newest commit, at the same revision.
// An open reader of an old commit would keep the data store from dropping overwritten data.
const RefreshAfter = time.Second

// ErrRecopied ends a read of the revision rev, whose data a standby has replaced.
func ErrRecopied(rev kv.Revision) error {
	e := kv.Errorf(kv.CodeCompacted, "this standby has copied revision %d again during the read; repeat it", rev)
	e.OldestRevision, e.RestoredAt = rev, rev
	return e
}

// Walk iterates over the changes after revision From, up to revision to, in constant memory. Next compares each change with
// the stored records, and fails with a corruption error if a change or a record is missing.
type Walk struct {
	From, to kv.Revision
	// reopen, if not nil, opens the walk's images. If it is nil, Image belongs to the caller.
	reopen func(from, to kv.Revision) (*Image, error)
	Image  *Image    // at revision to
	Opened time.Time // when Image was opened
	// stop, if not nil, returns an error when the walk must end early.
	stop func() error

	blocks  *Blocks     // nil until the next block is read from Image
	block   *Block      // of the last change
	changes []Change    // the rest of block
	covered kv.Revision // last revision of the blocks that were read
	// at and within are the position of the walk: it has returned the first within changes of revision at. The position
	// names no block, because an installed snapshot can have other block boundaries. The order of a revision's changes
	// is the same on every node.
	at     kv.Revision
	within int
}

// Effect is a change, with the records that it contributes to the difference between the beginning and the end of a walk.
type Effect struct {
	*Change
	// Before is the key's record at the beginning of the walk, if this change ended it.
	Before *Record
	// Last reports whether this is the key's last change in the walk. After is then its record at the end, nil if the key
	// is deleted.
	Last  bool
	After *Record
}

// NewWalk returns a walk that follows the newest commit. It calls reopen for an image at revision to, and again after each
// RefreshAfter. So the caller must hold the history after from.
func NewWalk(from, to kv.Revision, reopen func(from, to kv.Revision) (*Image, error)) *Walk {
	return &Walk{reopen: reopen, From: from, to: to, covered: from, at: from + 1}
}

// Walk returns a walk up to the image's revision that reads only this image.
func (im *Image) Walk(ctx context.Context, from kv.Revision) *Walk {
	return &Walk{Image: im, stop: ctx.Err, From: from, to: im.Rev, covered: from, at: from + 1}
}

// Close releases the walk's readers. It is idempotent.
func (w *Walk) Close() {
	if w.blocks != nil {
		w.blocks.Close()
		w.blocks = nil
	}
	if w.reopen != nil && w.Image != nil {
		w.Image.Close()
	}
}

// Next returns the next change, nil after the last one.
func (w *Walk) Next() (*Effect, error) {
	c, err := w.NextChange()
	if c == nil {
		return nil, err
	}
	e := &Effect{Change: c}
	if e.After, e.Last, err = w.Image.result(c); err != nil {
		return nil, err
	}
	if c.Replaced != 0 && c.Replaced <= w.From {
		if e.Before, err = w.Image.replacedBy(c); err != nil {
			return nil, err
		}
	}
	return e, nil
}

// NextChange is like Next, but reads no records.
func (w *Walk) NextChange() (*Change, error) {
	c, err := w.nextChange()
	if c == nil {
		return nil, cmp.Or(err, w.reaches(w.to))
	}
	return c, nil
}

// Differences calls fn once for each key that the walk's changes name, with its records at the beginning and at the end.
// It reads them only at the key's first change, so overwrites cost no lookups.
func (w *Walk) Differences(fn func(key string, before, after *Record)) error {
	for {
		c, err := w.NextChange()
		if c == nil {
			return err
		}
		before, first, err := w.begins(c)
		if err != nil {
			return err
		}
		if !first {
			continue
		}
		after, err := w.Image.Record(c.Key)
		if err != nil {
			return err
		}
		fn(c.Key, before, after)
	}
}

// begins reports whether c is the first change of its key in the walk. If so, before is the record that it ended, nil if
// the key was absent.
func (w *Walk) begins(c *Change) (before *Record, first bool, err error) {
	switch {
	case c.Replaced > w.From:
		return nil, false, nil
	case c.Replaced != 0:
		before, err = w.Image.replacedBy(c)
		return before, true, err
	}
	// c creates the key, which an earlier change may have deleted.
	ended, err := w.Image.lastEnded(c.Key, c.Rev-1)
	return nil, ended == nil || ended.End <= w.From, err
}

// reaches returns an error if the blocks that were read end before revision rev.
func (w *Walk) reaches(rev kv.Revision) error {
	if w.covered < rev {
		return ErrMissing(w.covered + 1)
	}
	return nil
}

// nextChange returns the next change, nil after the last one.
func (w *Walk) nextChange() (*Change, error) {
	if w.From >= w.to {
		return nil, nil
	}
	if w.reopen != nil && time.Since(w.Opened) > RefreshAfter {
		im, err := w.reopen(w.From, w.to)
		if err != nil {
			return nil, err
		}
		w.Close()
		w.Image, w.Opened = im, time.Now()
	}
	skip := 0
	if len(w.changes) == 0 && w.blocks == nil {
		w.blocks, skip = w.Image.ReadBlocks(w.at), w.within
	}
	for len(w.changes) == 0 {
		block, err := w.nextBlock()
		if err != nil || block == nil {
			return nil, err
		}
		w.block, w.changes = block, block.Changes
		for len(w.changes) > 0 && (w.changes[0].Rev < w.at || w.changes[0].Rev == w.at && skip > 0) {
			if w.changes[0].Rev == w.at {
				skip--
			}
			w.changes = w.changes[1:]
		}
	}
	c := &w.changes[0]
	if c.Rev > w.to {
		return nil, nil
	}
	w.changes = w.changes[1:]
	if c.Rev != w.at {
		w.at, w.within = c.Rev, 0
	}
	w.within++
	return c, nil
}

// nextBlock returns the next block, nil after the last one.
func (w *Walk) nextBlock() (*Block, error) {
	if w.stop != nil {
		if err := w.stop(); err != nil {
			return nil, err
		}
	}
	b, err := w.blocks.Next()
	if err != nil || b == nil {
		return nil, err
	}
	if err := w.reaches(b.From - 1); err != nil {
		return nil, err
	}
	w.covered = max(w.covered, b.Last)
	return b, nil
}

// result reports whether c is the last change of its key up to the image's revision. If so, rec is the record that it
// wrote, nil for a deletion.
func (im *Image) result(c *Change) (rec *Record, last bool, err error) {
	if rec, err = im.Record(c.Key); err != nil {
		return nil, false, err
	}
	switch put := c.Kind == kv.EventPut; {
	case rec == nil:
		it := im.versions(c.Key, im.Rev, true)
		defer it.Close()
		var ended kv.Revision
		if it.Next() {
			ended = revisionOfHistory(it.Key())
		} else if err := it.Err(); err != nil {
			return nil, false, err
		}
		if ended >= c.Rev || !put && ended == c.Replaced {
			return nil, ended < c.Rev, nil
		}
	case rec.Mod > c.Rev:
		return nil, false, nil
	case rec.Mod == c.Rev && put:
		return rec, true, nil
	}
	return nil, false, kv.Errorf(kv.CodeCorruption, "the records of a key lack the change of revision %d", c.Rev)
}

// replacedBy returns the record that c has ended.
func (im *Image) replacedBy(c *Change) (*Record, error) {
	rec, err := im.Get(im.State.Set.HistoryKey(c.Key, c.Replaced))
	if err == nil && rec == nil {
		err = kv.Errorf(kv.CodeCorruption, "the record that revision %d ended is missing", c.Rev)
	}
	return rec, err
}

// EndedByChanges reads all change blocks, and calls fn for each record that they ended after the oldest revision.
func (im *Image) EndedByChanges(ctx context.Context, fn func(key string, mod, end kv.Revision)) error {
	// Start with the first block, even if it lies before the oldest revision. A trim reads those blocks too, and
	// corruption in them would stop the node.
	w := im.Walk(ctx, im.State.Compact)
	defer w.Close()
	w.blocks = im.ReadBlocks(0)
	w.blocks.start = im.State.Compact
	for {
		b, err := w.nextBlock()
		if b == nil {
			return cmp.Or(err, w.reaches(im.Rev))
		}
		for i := range b.Changes {
			if c := &b.Changes[i]; c.Replaced != 0 && c.Rev > im.State.Compact {
				fn(c.Key, c.Replaced, c.Rev)
			}
		}
	}
}

// EndedInHistory calls fn for each record of the history that ended after the oldest revision.
func (im *Image) EndedInHistory(ctx context.Context, fn func(key string, mod, end kv.Revision)) error {
	start, end := im.State.Set.historyRange(kv.Range{})
	it := im.Reader.Scan(engine.ScanOptions{Start: start, End: end})
	defer it.Close()
	for ctx.Err() == nil && it.Next() {
		rec, err := im.decode(it.Value())
		if err != nil {
			return err
		}
		if rec.End > im.State.Compact {
			key, _ := KeyOfHistory(it.Key())
			fn(key, rec.Mod, rec.End)
		}
	}
	return errors.Join(ctx.Err(), it.Err())
}
