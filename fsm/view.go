package fsm

import (
	"slices"

	"github.com/google/btree"

	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/kv"
)

// view is the data that the next command sees: an image of the newest revision, overlaid with the changes of later
// commands.
type view struct {
	image *mvcc.Image
	slots map[string]*slot
	// sorted contains the slots in the order of their keys. It is nil until a range is read. It may lack a key that
	// exists neither in the image nor after the commands.
	sorted *btree.BTreeG[*slot]
	// deleted counts the keys that were deleted since the image was opened.
	deleted int
	leases  mvcc.LeaseTable
	caller  caller           // of the current command
	resumed *mvcc.Resumption // as of the current command
	// prepared is the current command, or nil. stepped has the keys that were committed since the last flush.
	prepared *prepared
	stepped  map[string]struct{}
}

// slot is a key that commands have read or changed.
type slot struct {
	key string
	// stored is the key's record in the image, cur the record after the finished commands, and next the record within
	// the current command. nil means that the key is absent.
	stored, cur, next *mvcc.Record

	dirty   bool // cur may differ from stored
	touched bool // the current command has changed the key, perhaps to the same value
	expired bool // the change is an expiry
}

func newView(im *mvcc.Image) *view {
	im.Fresh, im.Cached = mvcc.Fresh{}, true
	return &view{image: im, slots: map[string]*slot{}, leases: mvcc.LeaseTable{Reader: im.Reader, Set: im.State.Set}}
}

// slot returns the key's slot, made from the image if it is new.
func (v *view) slot(key string) (*slot, error) {
	if s := v.slots[key]; s != nil {
		return s, nil
	}
	// Invariant (fresh records): a record that was read ahead counts only if no command has changed its key since.
	if f := v.prepared.record(key); f != nil {
		if _, changed := v.stepped[key]; !changed {
			return v.enter(key, f.rec), nil
		}
	}
	rec, err := v.image.Record(key)
	if err != nil {
		return nil, err
	}
	return v.enter(key, rec), nil
}

func (v *view) enter(key string, rec *mvcc.Record) *slot {
	s := &slot{key: key, stored: rec, cur: rec, next: rec}
	v.slots[key] = s
	v.order(s)
	return s
}

// order adds the slot to sorted, so that ranges contain it.
func (v *view) order(s *slot) {
	if v.sorted != nil {
		v.sorted.ReplaceOrInsert(s)
	}
}

// viewScan iterates over the keys of a range as the current command sees them. Slots override the records of the image.
type viewScan struct {
	v       *view
	r       kv.Range
	reverse bool
	stored  *mvcc.RecordScan
	key     string       // of rec
	rec     *mvcc.Record // the image's next record, nil at its end
	own     *slot        // the next slot in the range, nil if there is none
}

func (v *view) scan(r kv.Range, reverse bool) (*viewScan, error) {
	if v.sorted == nil {
		v.sorted = btree.NewG(32, func(a, b *slot) bool { return a.key < b.key })
		for _, s := range v.slots {
			v.order(s)
		}
	}
	s := &viewScan{v: v, r: r, reverse: reverse, stored: v.image.Scan(r, reverse)}
	s.nextSlot(nil)
	if err := s.nextStored(); err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

func (s *viewScan) close() { s.stored.Close() }

func (s *viewScan) nextStored() (err error) {
	s.key, s.rec, err = s.stored.Next()
	return err
}

// nextSlot finds the first slot of the range after last, or its first one if last is nil.
func (s *viewScan) nextSlot(last *slot) {
	s.own = nil
	take := func(o *slot) bool {
		if o == last || s.reverse && s.r.End != "" && o.key >= s.r.End {
			return true
		}
		if s.r.Contains(o.key) {
			s.own = o
		}
		return false
	}
	switch {
	case !s.reverse && last != nil:
		s.v.sorted.AscendGreaterOrEqual(last, take)
	case !s.reverse:
		s.v.sorted.AscendGreaterOrEqual(&slot{key: s.r.Start}, take)
	case last != nil:
		s.v.sorted.DescendLessOrEqual(last, take)
	case s.r.End == "":
		s.v.sorted.Descend(take)
	default:
		s.v.sorted.DescendLessOrEqual(&slot{key: s.r.End}, take)
	}
}

// next returns the next key with its slot, or with its record if it has no slot. Both are nil at the end. If the
// current command has deleted a key, next returns its slot, which has no record. If an earlier command has deleted it,
// next skips the key: a node that has committed that command no longer sees it, and all nodes must visit the same keys.
func (s *viewScan) next() (key string, own *slot, rec *mvcc.Record, err error) {
	for {
		if s.rec == nil && s.own == nil {
			return "", nil, nil, nil
		}
		if s.own == nil || s.rec != nil && s.key != s.own.key && (s.key < s.own.key) != s.reverse {
			key, rec = s.key, s.rec
			rec.Value = slices.Clone(rec.Value)
			return key, nil, rec, s.nextStored()
		}
		own = s.own
		if s.rec != nil && s.key == own.key {
			if err := s.nextStored(); err != nil {
				return "", nil, nil, err
			}
		}
		s.nextSlot(own)
		if own.next != nil || own.touched {
			return own.key, own, nil, nil
		}
		if own.stored == nil {
			s.v.sorted.Delete(own) // later ranges need not skip it
		}
	}
}
