package fsm

import (
	"fmt"
	"slices"
	"sync"

	"github.com/settkv/sett/engine"
	"github.com/settkv/sett/kv"
)

// batch collects the changes of several commands and commits them in one transaction of the engine: data, history,
// change blocks, metadata, stored results and the log position. When the transaction is full, the batch commits it and
// starts another, always between two commands. Invariant (one commit): after a crash the store is at the end of some
// command. A command that is bigger than a transaction is also committed atomically, because the engine writes it in
// parts and shows none of them before the last.
//
// Nodes split the log into batches differently. Only the ends of change blocks may depend on it.
type batch struct {
	f      *FSM
	view   *view
	w      *engine.Writer
	at     position // the current command: entry, term, and number within the entry, from 1
	body   decoder  // of the current command; a field, because a variable would escape to the heap
	buf    []byte   // for setRecord
	wanted bool     // a client waits for the items that the current command reads

	since    uint64  // cluster time; the store contains all stored results that were decided before
	dirty    []*slot // keys whose current record may have changed
	pending  int     // estimated bytes of those records and of the stored results
	metadata map[string][]byte
	results  map[onceHash]*storedResult // nil: removed
	blocks   blockWriter
	changed  bool // commit the state even if nothing else has changed
	switched bool // a restore has replaced the data set, so the view is out of date
	once     bool // the current command has an idempotency key
}

// dirtyBytes estimates what a changed key adds to a commit besides key and value.
const dirtyBytes = 300

const (
	// maxSlots bounds the keys that a batch keeps in memory.
	maxSlots = 20_000
	// maxDeleted is the number of deleted keys after which a batch ends. Every range of a later command in the same
	// batch has to skip them one by one. After the commit, the engine remembers long runs of deleted keys and skips
	// them at once.
	maxDeleted = 64
	// stepKeys is the number of changed keys that a big commit hashes and writes in parallel, and then frees.
	stepKeys = 4000
)

func (f *FSM) newBatch() (*batch, error) {
	b := &batch{f: f}
	if err := b.open(); err != nil {
		b.close()
		return nil, err
	}
	return b, nil
}

// open starts a transaction and a view on top of the newest commit.
func (b *batch) open() error {
	im, err := b.f.read()
	if err != nil {
		return err
	}
	b.view, b.since, b.switched = newView(im), b.f.state.clock, false
	b.metadata, b.results = map[string][]byte{}, map[onceHash]*storedResult{}
	if b.w, err = b.f.store.Engine().Begin(); err != nil {
		return fmt.Errorf("begin a commit: %w", err)
	}
	return nil
}

func (b *batch) close() {
	if b.w != nil {
		b.w.Discard()
	}
	if b.view != nil {
		b.view.image.close()
	}
}

// set stores metadata under a name; a nil value removes it.
func (b *batch) set(name string, v []byte) {
	b.metadata[name] = v
	b.changed = true
}

// full reports whether the batch should be committed before the next command.
func (b *batch) full() bool {
	return b.switched || len(b.view.slots)+len(b.view.leases.slots) > maxSlots || b.view.deleted > maxDeleted || b.w.Bytes()+b.pending+b.f.directories.pending >= b.f.batchBytes
}

// settle adds the changes of a transaction to the batch, as the next revision. It reports whether there were any.
func (b *batch) settle(t *txn) (changed bool, err error) {
	slots := t.settled()
	if len(slots) == 0 {
		return false, nil
	}
	b.f.state.rev = t.rev
	if b.f.hub.Watched() {
		b.f.hub.Add(t.events())
	}
	for _, o := range slots {
		if err := b.settleKey(o, t.rev); err != nil {
			return false, err
		}
		b.markDirty(o)
		if o.cur != nil && !o.cur.inPieces() {
			b.pending += int(o.cur.size)
		}
	}
	if t.tail.count > 0 {
		err = b.settleTail(t)
	}
	return true, err
}

// markDirty makes the commit write the record of a key.
func (b *batch) markDirty(o *slot) {
	if !o.dirty {
		o.dirty = true
		b.dirty = append(b.dirty, o)
		b.pending += dirtyBytes + 3*len(o.key) // in the record, the change and perhaps the expiry index
	}
}

// settleKey counts the change of a key, and writes its history and its pieces. writeRecords writes the rest.
func (b *batch) settleKey(o *slot, rev kv.Revision) error {
	s, old, cur := &b.f.state, o.cur, o.next
	if err := b.f.directories.count(b.view.image.r, o.key, old, cur); err != nil {
		return err
	}
	if err := b.view.leases.count(o.key, old, cur); err != nil {
		return err
	}
	c := change{kind: o.eventType(), rev: rev, key: o.key}
	s.written += uint64(len(o.key))
	if cur != nil {
		bytes := b.writePieces(cur, rev)
		s.written += bytes + uint64(len(cur.value))
		s.live += bytes + cur.cost(o.key)
	}
	if old != nil {
		// Pieces that the new record shares remain part of live.
		c.replaced = old.mod
		c.ended, c.replacedBytes = old.ended(cur)
		c.replacedBytes += old.cost(o.key)
		s.live -= c.replacedBytes
		ended := *old
		ended.end = rev
		b.setRecord(s.set.historyKey(o.key, old.mod), &ended)
		if old == o.stored {
			old.dropValue()
		}
	}
	switch {
	case old == nil:
		s.keys++
	case cur == nil:
		s.keys--
		b.view.deleted++
	}
	s.history += c.cost()
	b.blocks.add(b.w, &c, s)
	o.cur, o.touched, o.expired = cur, false, false
	return nil
}

func (b *batch) setRecord(key []byte, r *record) {
	b.buf = appendRecord(b.buf[:0], r)
	b.w.Set(key, b.buf)
}

// writePieces writes the pieces of r that revision rev created, and returns their size.
func (b *batch) writePieces(r *record, rev kv.Revision) (bytes uint64) {
	for _, u := range r.runs {
		if u.rev != rev {
			continue
		}
		for i := range u.count {
			p := u.piece(i)
			data := b.view.image.fresh[p]
			b.w.Set(b.f.state.set.pieceKey(p), data)
			bytes += uint64(len(data))
		}
	}
	return bytes
}

// flush commits the collected changes and opens a new view. Without changes it does so only if the view is too big.
func (b *batch) flush() error {
	switch {
	case b.w.Bytes() > 0 || len(b.dirty) > 0 || b.changed:
		if err := b.commit(); err != nil {
			return err
		}
	case b.full():
		b.w.Discard() // there is nothing to commit
	default:
		return nil
	}
	b.view.image.close()
	b.view = nil
	return b.open()
}

// hash adds changed keys to the digests.
func (b *batch) hash(slots []*slot) {
	f := b.f
	for _, o := range slots {
		f.digest.replace(o.key, o.stored, o.cur)
		if f.scrub != nil {
			f.scrub.changed(o.key, o.stored, o.cur)
		}
	}
}

// writeRecords writes the current records and the indexes of changed keys, and adds the keys to the digests. It
// then frees keys and records, so the view must not be used any more.
func (b *batch) writeRecords(slots []*slot) {
	w, set := b.w, b.f.state.set
	var hashing sync.WaitGroup
	if len(slots) == stepKeys {
		hashing.Go(func() { b.hash(slots) })
	} else {
		b.hash(slots)
	}
	for _, o := range slots {
		var was, is uint64
		if o.stored != nil {
			was = o.stored.expires
		}
		switch {
		case o.cur != nil:
			is = o.cur.expires
			b.setRecord(set.currentKey(o.key), o.cur)
		case o.stored != nil:
			w.Delete(set.currentKey(o.key))
		}
		if was != is && was != 0 {
			w.Delete(set.expiryKey(was, o.key))
		}
		if was != is && is != 0 {
			w.Set(set.expiryKey(is, o.key), nil)
		}
		set.indexLease(w, o.key, o.stored, o.cur)
	}
	hashing.Wait()
	for _, o := range slots {
		*o = slot{}
	}
}

// commit writes the collected changes and the state in one transaction.
func (b *batch) commit() error {
	f, w, set := b.f, b.w, b.f.state.set
	b.view.slots, b.view.sorted = nil, nil // they would keep the keys that writeRecords frees
	leased, err := b.view.leases.write(w)
	if err != nil {
		return err
	}
	f.state.live += leased + f.directories.write(w)
	for slots := range slices.Chunk(b.dirty, stepKeys) {
		b.writeRecords(slots)
	}
	for h, o := range b.results {
		if o == nil {
			w.Delete(resultKey(h))
		} else {
			w.Set(resultKey(h), o.encode())
		}
	}
	for name, v := range b.metadata {
		if v == nil {
			w.Delete(metadataKey(name))
		} else {
			w.Set(metadataKey(name), v)
		}
	}
	b.blocks.end(w, set, false)
	f.uncovered += len(b.dirty)
	if f.uncovered >= checkpointChanges {
		f.checkpoint(w)
	}
	if err := w.Commit(f.state.encode()); err != nil {
		return fmt.Errorf("commit: %w", err)
	}
	f.timer.committed(&b.view.leases, set)
	if len(b.dirty) > 0 {
		f.noteMilestone()
	}
	b.w, b.dirty, b.pending, b.changed = nil, nil, 0, false
	return nil
}
