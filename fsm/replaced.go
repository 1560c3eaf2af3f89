package fsm

import (
	"slices"

	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/kv"
)

// maxReplaced is the number of replaced data sets that are kept. One more restore discards the oldest.
const maxReplaced = 100

// replaced is a data set that a restore has replaced. It stays in the store with its history, so that the restore can
// be undone (docs/design/backup.md).
type replaced struct {
	// Until is the revision of the restore. The fields from Set to History are those of the mvcc.State before it.
	Until   kv.Revision  `json:"until"`
	Set     mvcc.DataSet `json:"set"`
	Base    kv.Revision  `json:"base"`
	Compact kv.Revision  `json:"compact"`
	Rev     kv.Revision  `json:"revision"`
	Clock   uint64       `json:"clock"`
	Keys    uint64       `json:"keys"`
	Live    uint64       `json:"live"`
	History uint64       `json:"history"` // differs between nodes, so Apply must not use it
	// Digest is the hash of the keys at Rev.
	Digest string `json:"digest"`
	// BaseClock and BaseAuthor describe the restore that made the data set, if one did.
	BaseClock  uint64 `json:"base_clock,omitzero"`
	BaseAuthor string `json:"base_author,omitzero"`
	// ByCopy is set if a standby's copy has replaced the data set. It needs feature.KeptCopies.
	ByCopy bool `json:"by_copy,omitzero"`
}

// keepReplaced records that the restore with the revision until replaces the current data set.
//
// Invariant (a restore can be undone): the data set stays until a command.RestoreForget names it.
func (b *batch) keepReplaced(until kv.Revision) {
	s, m := &b.f.state, b.f.metadata
	if s.Level < feature.UndoOfRestore || s.Rev == mvcc.FirstRevision {
		return
	}
	r := replaced{
		Until: until, Set: s.Set, Base: s.Base, Compact: s.Compact, Rev: s.Rev, Clock: s.Clock,
		Keys: s.Keys, Live: s.Live, History: s.History, Digest: b.f.digest.Report(s.Rev).Hash,
		ByCopy: m.role.IsStandby(),
	}
	r.BaseClock, r.BaseAuthor, _ = m.restoreAt(s.Base)
	b.setReplaced(appendLast(m.replaced, r, maxReplaced))
}

// forgetReplaced discards the replaced data before revision rev, unless an unfinished undo has pinned it. The next trim
// removes the data sets that end by then.
func (b *batch) forgetReplaced(rev kv.Revision) {
	for _, p := range b.f.metadata.pins {
		rev = min(rev, p.Revision)
	}
	var kept []replaced
	for _, r := range b.f.metadata.replaced {
		if r.Until > rev {
			r.Compact = min(max(r.Compact, rev), r.Rev)
			kept = append(kept, r)
		} else {
			b.f.trimming = true // as in endRestore
		}
	}
	b.setReplaced(kept)
}

func (b *batch) setReplaced(list []replaced) {
	b.f.metadata.replaced = list
	if len(list) == 0 {
		b.set(metaReplaced, nil)
		return
	}
	b.set(metaReplaced, codec.EncodeJSON(list))
}

// restoreAt returns the cluster time and the author of the restore with the revision rev, if there is one.
func (m *metadata) restoreAt(rev kv.Revision) (clock uint64, author string, ok bool) {
	for _, r := range slices.Backward(m.restored) { // a standby can copy a revision twice
		if r.Revision == rev {
			return r.Clock, r.Author, true
		}
	}
	for _, r := range m.replaced {
		if r.Base == rev && r.BaseClock != 0 {
			return r.BaseClock, r.BaseAuthor, true
		}
	}
	return 0, "", false
}

func (m *metadata) replacedBytes() (n uint64) {
	for _, r := range m.replaced {
		n += r.Live + r.History
	}
	return n
}

// ReplacedBefore returns the revision of the newest restore before the cluster time ms whose replaced data is kept, or
// 0 if there is none.
func (rd *Reader) ReplacedBefore(ms uint64) kv.Revision {
	for _, r := range slices.Backward(rd.pub.Load().replaced) {
		if r.Clock < ms {
			return r.Until
		}
	}
	return 0
}

// ReplacedBeyond returns the revision of the newest restore whose replaced data must be discarded, so that the later
// data sets have at most maxBytes. The newest data set is exempt, and does not count. It returns 0 if all fit.
func (rd *Reader) ReplacedBeyond(maxBytes uint64) kv.Revision {
	list := rd.pub.Load().replaced
	var total uint64
	for i := len(list) - 2; i >= 0; i-- {
		total += list[i].Live + list[i].History
		if total > maxBytes {
			return list[i].Until
		}
	}
	return 0
}

// replacedIn returns the replaced data sets of im's commit, the oldest first.
func replacedIn(im *mvcc.Image) (list []replaced, err error) {
	v, found, err := im.Reader.Get(mvcc.MetadataKey(metaReplaced))
	if err == nil {
		v, err = joinPieces(im.Reader, metaReplaced, v)
	}
	if err != nil || !found {
		return nil, err
	}
	err = codec.DecodeJSON(v, &list)
	return list, codec.Corrupt(err, "the list of replaced data sets cannot be read")
}

// image returns the last revision of the data set. It shares the reader of newest.
func (r *replaced) image(newest *mvcc.Image) *mvcc.Image {
	return &mvcc.Image{Reader: newest.Reader, Rev: r.Rev, State: mvcc.State{
		Set: r.Set, Base: r.Base, Compact: r.Compact, Trimmed: r.Compact, Rev: r.Rev, Clock: r.Clock, Keys: r.Keys,
	}}
}

// dataSets are the last revisions of the current data set and of the replaced ones, the newest first.
type dataSets []*mvcc.Image

// dataSetsOf returns the data sets of a commit. They share the reader of newest. With untilCopy they end with a
// standby's newest copy. That stands for all changes that the source made meanwhile, so an undo of it would revert
// writes of any age.
func dataSetsOf(newest *mvcc.Image, untilCopy bool) (dataSets, error) {
	list, err := replacedIn(newest)
	sets := dataSets{newest}
	for _, r := range slices.Backward(list) {
		if untilCopy && r.ByCopy {
			break
		}
		sets = append(sets, r.image(newest))
	}
	return sets, err
}

// at returns an image of the revision rev. If that is not kept, it returns the next one that is.
func (sets dataSets) at(rev kv.Revision) *mvcc.Image {
	for len(sets) > 1 && rev < sets[0].State.Base {
		sets = sets[1:]
	}
	im := *sets[0]
	im.Rev = min(max(rev, im.State.Compact), im.State.Rev) // a restore may have skipped revisions
	return &im
}

// unbroken returns the oldest data set from whose oldest revision on all changes are kept.
func (sets dataSets) unbroken() *mvcc.Image {
	for len(sets) > 1 && sets[0].State.Compact == sets[0].State.Base {
		sets = sets[1:]
	}
	return sets[0]
}
