package mvcc

import (
	"slices"

	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

const (
	// HistoryPageBytes bounds the keys and values in a page of a key's history, unless the page has only one change.
	HistoryPageBytes = 1 << 20
	// historyPageBlocks is the number of change blocks after which a page ends. The blocks are read because only they
	// record whether a key expired or was deleted.
	historyPageBlocks = 256
)

// KeyHistory returns a page of the changes of a key up to the image's revision, the newest first.
func (im *Image) KeyHistory(q request.HistoryQuery, admit request.Admit) (kv.History, error) {
	p := historyPage{History: kv.History{Revision: im.Rev, OldestRevision: im.State.Compact}, im: im, q: q, admit: admit}
	if err := p.read(); err != nil {
		return kv.History{}, err
	}
	return p.History, nil
}

// historyPage is a page of a key's history while it is read.
type historyPage struct {
	kv.History
	im    *Image
	q     request.HistoryQuery
	admit request.Admit

	bytes, blocks int // read so far
}

// read adds changes until the page is full. It ignores the records that ended by the oldest revision: each node trims those
// at its own pace, and all nodes must return the same history.
func (p *historyPage) read() error {
	im := p.im
	rec, err := im.Get(im.State.Set.CurrentKey(p.q.Key))
	if err != nil {
		return err
	}
	var newer kv.Revision // of the last put that was added
	if rec != nil && rec.Mod <= im.Rev {
		if err := p.addPut(rec); err != nil {
			return err
		}
		newer = rec.Mod
	}
	it := im.versions(p.q.Key, im.Rev, false)
	defer it.Close()
	// Stop at the oldest revision, so that the iterator does not step over the tombstones of trimmed records.
	for !p.More && (newer == 0 || newer > p.OldestRevision) && it.Next() {
		rec, err := im.decode(slices.Clone(it.Value()))
		if err != nil || rec.End <= p.OldestRevision {
			return err
		}
		if rec.End <= im.Rev && rec.End != newer {
			if err := p.addRemoval(rec); err != nil {
				return err
			}
		}
		if err := p.addPut(rec); err != nil {
			return err
		}
		newer = rec.Mod
	}
	return it.Err()
}

// reserve admits a change whose value has size bytes. It returns false, and sets More, if the page is full.
func (p *historyPage) reserve(size int) (bool, error) {
	p.bytes += len(p.q.Key) + size
	if n := len(p.Changes); n > 0 && (n >= p.q.Limit || p.bytes > HistoryPageBytes || p.blocks >= historyPageBlocks) {
		p.More = true
		return false, nil
	}
	err := p.admit.Ask(size)
	return err == nil, err
}

func (p *historyPage) addPut(rec *Record) error {
	read, size := p.im.Item, rec.Size
	if p.q.Sizes && rec.InPieces() {
		read, size = p.im.cutItem, min(size, PieceBytes)
	}
	if ok, err := p.reserve(int(size)); !ok {
		return err
	}
	it, err := read(p.q.Key, rec)
	p.Changes = append(p.Changes, &kv.Event{Type: kv.EventPut, Revision: rec.Mod, Item: *it})
	return err
}

// addRemoval adds the delete or the expiry that ended rec.
func (p *historyPage) addRemoval(rec *Record) error {
	ok, err := p.reserve(0)
	if !ok {
		return err
	}
	e := &kv.Event{Type: kv.EventDelete, Revision: rec.End, Item: kv.Item{Key: p.q.Key}}
	if rec.Expires != 0 {
		e.Type, err = p.changeKind(rec.End)
	}
	p.Changes = append(p.Changes, e)
	return err
}

// changeKind returns how revision rev changed the key.
func (p *historyPage) changeKind(rev kv.Revision) (kv.EventType, error) {
	bs := p.im.ReadBlocks(rev)
	defer bs.Close()
	for {
		b, err := bs.Next()
		if err != nil {
			return 0, err
		}
		if b == nil || b.From > rev {
			return 0, kv.Errorf(kv.CodeCorruption, "revision %d ended a record, and its change is missing", rev)
		}
		p.blocks++
		for i := range b.Changes {
			if c := &b.Changes[i]; c.Rev == rev && c.Key == p.q.Key {
				return c.Kind, nil
			}
		}
	}
}
