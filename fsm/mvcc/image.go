package mvcc

import (
	"cmp"
	"slices"

	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/kv"
)

// Image reads the data at revision Rev from one commit of the engine. It needs history only if Rev is older than the
// commit.
type Image struct {
	Reader *engine.Reader
	State  State // of the commit
	Rev    kv.Revision
	Fresh  Fresh // pieces that are not committed yet; nil for reads

	// Cached is set if current records may come from the engine's caches, and values from Hot, which may be nil.
	//
	// Invariant (caches hide no rot): code that verifies the data, or copies it for a backup, does not set Cached.
	Cached bool
	Hot    *HotValues
	// Uncopied is set if values may be the memory of Hot, because they reach no caller of a public package.
	Uncopied bool

	// Shared and Index are set for reads of clients, and nil otherwise.
	Shared *SharedValues
	Index  *ChangeIndex
	// Replayed is set if other readers are likely to read the same values at about the same time.
	Replayed bool
	// Skipped, if not nil, is called for each key that a scan passes because it was absent at Rev. exists reports whether the
	// key is in the commit. An error ends the scan.
	Skipped func(key string, exists bool) error
}

// Close releases the commit. It is idempotent.
func (im *Image) Close() { im.Reader.Close() }

// Newest reports whether the image has the newest revision of its commit.
func (im *Image) Newest() bool { return im.Rev >= im.State.Rev }

// ImageOf returns the newest revision of the commit that r reads. Closing the image closes r.
func ImageOf(r *engine.Reader) (*Image, error) {
	s, err := DecodeState(r.State())
	if err != nil {
		return nil, err
	}
	return &Image{Reader: r, State: s, Rev: s.Rev}, nil
}

// Past returns an image at the earlier revision rev. It shares im's reader, so close only im. Its scans call visit for
// each key that they skip.
//
// Invariant (bounded apply): if a skipped key was deleted at or before the compaction revision, it counts as 0 keys.
// Nodes trim its history at different times, and all of them must reach the same count.
func (im *Image) Past(rev kv.Revision, visit func(keys int) error) *Image {
	past := *im
	past.Rev, past.Skipped = rev, func(key string, exists bool) error {
		if !exists {
			if last, err := im.lastEnded(key, im.State.Rev); last == nil || last.End <= im.State.Compact {
				return cmp.Or(err, visit(0))
			}
		}
		return visit(1)
	}
	return &past
}

// Readable returns an error if rev is in the future, or older than the kept history or than oldest.
func (im *Image) Readable(rev, oldest kv.Revision) error {
	s := im.State
	s.Compact = max(s.Compact, oldest)
	switch {
	case rev > s.Rev:
		return ErrFuture(rev, s.Rev)
	case rev < s.Compact:
		return s.Compacted(rev)
	}
	return nil
}

// decode decodes a record. Restored records are stored without a revision; theirs is the first one of the data set.
func (im *Image) decode(v []byte) (*Record, error) { return im.decodeInto(nil, v) }

// decodeInto is decode with a record to overwrite, which may be nil.
func (im *Image) decodeInto(rec *Record, v []byte) (*Record, error) {
	if rec == nil {
		rec = new(Record)
	}
	rec, err := rec.decode(v)
	if err != nil {
		return nil, codec.Corrupt(err, "the record of a key cannot be read")
	}
	if rec.Mod == 0 {
		rec.Create, rec.Mod = im.State.Base, im.State.Base
	}
	return rec, nil
}

// Get returns the record under a key of the store, nil if there is none.
func (im *Image) Get(k []byte) (*Record, error) {
	get := (*engine.Reader).Get
	if im.Cached && k[0] == SpaceCurrent {
		get = (*engine.Reader).GetCached
	}
	v, found, err := get(im.Reader, k)
	if err != nil || !found {
		return nil, err
	}
	return im.decode(v)
}

// Record returns the key's record at the image's revision, nil if the key is absent.
func (im *Image) Record(key string) (*Record, error) {
	rec, err := im.Get(im.State.Set.CurrentKey(key))
	switch {
	case err != nil || rec != nil && rec.Mod <= im.Rev:
		return rec, err
	case im.Newest():
		return nil, nil
	}
	return im.ended(key)
}

// versions iterates over the key's history from the newest record that was written at revision rev or before.
func (im *Image) versions(key string, rev kv.Revision, keysOnly bool) *engine.Iterator {
	return im.Reader.Scan(engine.ScanOptions{Start: im.State.Set.HistoryKey(key, rev), End: im.State.Set.historyEnd(key), KeysOnly: keysOnly})
}

// lastEnded returns the newest record in the key's history that was written at revision rev or before, nil if there is none.
func (im *Image) lastEnded(key string, rev kv.Revision) (*Record, error) {
	it := im.versions(key, rev, false)
	defer it.Close()
	if !it.Next() {
		return nil, it.Err()
	}
	return im.decode(slices.Clone(it.Value()))
}

// ended returns the record in the key's history that was current at the image's revision, nil if there was none.
func (im *Image) ended(key string) (*Record, error) { return im.current(im.lastEnded(key, im.Rev)) }

// current returns a record of the history, or nil if it had ended by the image's revision.
func (im *Image) current(rec *Record, err error) (*Record, error) {
	if rec == nil || rec.End <= im.Rev {
		return nil, err
	}
	return rec, nil
}

// Changed returns the record that revision rev wrote for the key of c, from the current records or the history.
func (im *Image) Changed(c *KeyChange, rev kv.Revision) (rec *Record, err error) {
	if rev == c.Rev { // else c has replaced the record
		rec, err = im.Get(im.State.Set.CurrentKey(c.Key))
	}
	if err == nil && (rec == nil || rec.Mod != rev) {
		rec, err = im.Get(im.State.Set.HistoryKey(c.Key, rev))
	}
	switch {
	case err != nil || rec != nil:
		return rec, err
	case rev < c.Rev && c.Rev <= im.State.Compact:
		// A trim may have removed the records that the oldest revision replaced, completely or in part.
		return nil, ErrReplacedGone(c.Rev)
	}
	return nil, kv.Errorf(kv.CodeCorruption, "revision %d changed a key whose record of revision %d is missing", c.Rev, rev)
}

// ErrReplacedGone returns the error for a watch that needs the values which the oldest revision, rev, has replaced.
func ErrReplacedGone(rev kv.Revision) error {
	err := kv.Errorf(kv.CodeCompacted,
		"the values that revision %d replaced are no longer kept; watch from %d on, or without previous", rev, rev+1)
	err.OldestRevision = rev + 1
	return err
}
