package fsm

import (
	"slices"

	"github.com/settkv/sett/kv"
)

const (
	// historyPageBytes bounds the keys and values in a page of a key's history, unless the page has only one change.
	historyPageBytes = 1 << 20
	// historyPageBlocks is the number of change blocks after which a page ends. The blocks are read because only they
	// record whether a key expired or was deleted.
	historyPageBlocks = 256
)

// History returns a page of the changes of a key, the newest first. The values must not be modified. admit is called before
// each change is read.
func (f *FSM) History(q kv.HistoryQuery, admit kv.Admit) (kv.History, error) {
	im, err := f.imageAt(q.Revision)
	if err != nil {
		return kv.History{}, err
	}
	defer im.close()
	p := historyPage{History: kv.History{Revision: im.rev, OldestRevision: im.state.compact}, im: im, key: q.Key, limit: q.Limit, admit: admit}
	if err := p.read(); err != nil {
		return kv.History{}, f.failIfCorrupt(err)
	}
	return p.History, nil
}

// historyPage is a page of a key's history while it is read.
type historyPage struct {
	kv.History
	im    *image
	key   string
	limit int
	admit kv.Admit

	bytes, blocks int // read so far
}

// read adds changes until the page is full. It ignores the records that ended by the oldest revision: each node trims those
// at its own pace, and all nodes must return the same history.
func (p *historyPage) read() error {
	im := p.im
	rec, err := im.get(im.state.set.currentKey(p.key))
	if err != nil {
		return err
	}
	var newer kv.Revision // of the last put that was added
	if rec != nil && rec.mod <= im.rev {
		if err := p.addPut(rec); err != nil {
			return err
		}
		newer = rec.mod
	}
	it := im.versions(p.key, im.rev, false)
	defer it.Close()
	// Stop at the oldest revision, so that the iterator does not step over the tombstones of trimmed records.
	for !p.More && (newer == 0 || newer > p.OldestRevision) && it.Next() {
		rec, err := im.decode(slices.Clone(it.Value()))
		if err != nil || rec.end <= p.OldestRevision {
			return err
		}
		if rec.end <= im.rev && rec.end != newer {
			if err := p.addRemoval(rec); err != nil {
				return err
			}
		}
		if err := p.addPut(rec); err != nil {
			return err
		}
		newer = rec.mod
	}
	return it.Err()
}

// reserve admits a change whose value has size bytes. It returns false, and sets More, if the page is full.
func (p *historyPage) reserve(size int) (bool, error) {
	p.bytes += len(p.key) + size
	if n := len(p.Changes); n > 0 && (n >= p.limit || p.bytes > historyPageBytes || p.blocks >= historyPageBlocks) {
		p.More = true
		return false, nil
	}
	err := p.admit.Ask(size)
	return err == nil, err
}

func (p *historyPage) addPut(rec *record) error {
	if ok, err := p.reserve(int(rec.size)); !ok {
		return err
	}
	it, err := p.im.item(p.key, rec)
	p.Changes = append(p.Changes, &kv.Event{Type: kv.EventPut, Revision: rec.mod, Item: *it})
	return err
}

// addRemoval adds the delete or the expiry that ended rec.
func (p *historyPage) addRemoval(rec *record) error {
	ok, err := p.reserve(0)
	if !ok {
		return err
	}
	e := &kv.Event{Type: kv.EventDelete, Revision: rec.end, Item: kv.Item{Key: p.key}}
	if rec.expires != 0 {
		e.Type, err = p.changeKind(rec.end)
	}
	p.Changes = append(p.Changes, e)
	return err
}

// changeKind returns how revision rev changed the key.
func (p *historyPage) changeKind(rev kv.Revision) (kv.EventType, error) {
	bs := p.im.readBlocks(rev)
	defer bs.close()
	for {
		b, err := bs.next()
		if err != nil {
			return 0, err
		}
		if b == nil || b.from > rev {
			return 0, kv.Errorf(kv.CodeCorruption, "revision %d ended a record, and its change is missing", rev)
		}
		p.blocks++
		for i := range b.changes {
			if c := &b.changes[i]; c.rev == rev && c.key == p.key {
				return c.kind, nil
			}
		}
	}
}
