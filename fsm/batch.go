package fsm

import (
	"fmt"
	"slices"
	"sync"

	"github.com/settkv/sett/engine"
	"github.com/settkv/sett/internal/state/codec"
	"github.com/settkv/sett/internal/state/mvcc"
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
	at     codec.Position // the current command: entry, term, and number within the entry, from 1
	body   codec.Decoder  // of the current command; a field, because a variable would escape to the heap
	wanted bool           // a client waits for the items that the current command reads
	// returned is the size of those items, counted even if they were not loaded.
	returned uint64

	dirty    []*slot // keys whose current record may have changed
	pending  int     // estimated bytes of those records
	metadata map[string][]byte
	records  mvcc.RecordWriter
	blocks   mvcc.BlockWriter
	changed  bool   // commit the state even if nothing else has changed
	switched bool   // a restore has replaced the data set, so the view is out of date
	once     bool   // the current command has an idempotency key
	owner    string // of its result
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
	b.view, b.switched, b.metadata = newView(im), false, map[string][]byte{}
	b.f.results.Begin(im.Reader)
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
		b.view.image.Close()
	}
}

// set stores metadata under a name; a nil value removes it.
func (b *batch) set(name string, v []byte) {
	b.metadata[name] = v
	b.changed = true
}

// full reports whether the batch should be committed before the next command.
func (b *batch) full() bool {
	return b.switched || len(b.view.slots)+len(b.view.leases.Slots) > maxSlots || b.view.deleted > maxDeleted || b.w.Bytes()+b.pending+b.f.results.Pending+b.f.directories.Pending >= b.f.batchBytes
}

// settle adds the changes of a transaction to the batch, as the next revision. It reports whether there were any.
func (b *batch) settle(t *txn) (changed bool, err error) {
	slots := t.settled()
	if len(slots) == 0 {
		return false, nil
	}
	b.f.state.Rev = t.rev
	if b.f.hub.Watched() {
		b.f.hub.Add(b.f.events(t))
	}
	for _, o := range slots {
		if err := b.settleKey(o, t.rev); err != nil {
			return false, err
		}
		b.markDirty(o)
		if o.cur != nil && !o.cur.InPieces() {
			b.pending += int(o.cur.Size)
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
	if err := b.f.directories.Count(b.view.image.Reader, o.key, old, cur); err != nil {
		return err
	}
	if err := b.view.leases.Count(o.key, old, cur); err != nil {
		return err
	}
	c := mvcc.Change{KeyChange: mvcc.KeyChange{Kind: o.eventType(), Rev: rev, Key: o.key}}
	s.Written += uint64(len(o.key))
	if cur != nil {
		bytes := s.Set.WritePieces(b.w, b.view.image.Fresh, cur, rev)
		s.Written += bytes + uint64(len(cur.Value))
		s.Live += bytes + cur.Cost(o.key)
		b.f.puts.Add(1)
	}
	if old != nil {
		// Pieces that the new record shares remain part of live.
		c.Replaced = old.Mod
		c.Ended, c.ReplacedBytes = old.Ended(cur)
		c.ReplacedBytes += old.Cost(o.key)
		s.Live -= c.ReplacedBytes
		b.records.End(b.w, s.Set, o.key, old, rev)
		if old == o.stored {
			old.DropValue()
		}
	}
	switch {
	case old == nil:
		s.Keys++
	case cur == nil:
		s.Keys--
		b.view.deleted++
		b.f.deletes.Add(1)
	}
	s.History += c.Cost()
	b.blocks.Add(b.w, &c, s)
	o.cur, o.touched, o.expired = cur, false, false
	return nil
}

// flush commits the collected changes and opens a new view. Without changes it does so only if the view is too big.
func (b *batch) flush() error {
	switch {
	case b.w.Bytes() > 0 || len(b.dirty) > 0 || b.changed || b.f.results.Pending > 0:
		if err := b.commit(); err != nil {
			return err
		}
	case b.full():
		b.w.Discard() // there is nothing to commit
	default:
		return nil
	}
	b.view.image.Close()
	b.view = nil
	return b.open()
}

// hash adds changed keys to the digests.
func (b *batch) hash(slots []*slot) {
	f := b.f
	for _, o := range slots {
		f.digest.Replace(o.key, o.stored, o.cur)
		if f.scrub != nil {
			f.scrub.Changed(o.key, o.stored, o.cur)
		}
	}
}

// writeRecords writes the current records and the indexes of changed keys, and adds the keys to the digests. It
// then frees keys and records, so the view must not be used any more.
func (b *batch) writeRecords(slots []*slot) {
	var hashing sync.WaitGroup
	if len(slots) == stepKeys {
		hashing.Go(func() { b.hash(slots) })
	} else {
		b.hash(slots)
	}
	for _, o := range slots {
		b.records.Replace(b.w, b.f.state.Set, o.key, o.stored, o.cur)
	}
	hashing.Wait()
	for _, o := range slots {
		*o = slot{}
	}
}

// commit writes the collected changes and the state in one transaction.
func (b *batch) commit() error {
	f, w, set := b.f, b.w, b.f.state.Set
	b.view.slots, b.view.sorted = nil, nil // they would keep the keys that writeRecords frees
	leased, err := b.view.leases.Write(w)
	if err != nil {
		return err
	}
	f.state.Live += leased + f.directories.Write(w)
	for slots := range slices.Chunk(b.dirty, stepKeys) {
		b.writeRecords(slots)
	}
	f.results.Write(w)
	for name, v := range b.metadata {
		if v == nil {
			w.Delete(mvcc.MetadataKey(name))
		} else {
			w.Set(mvcc.MetadataKey(name), v)
		}
	}
	b.blocks.End(w, set, false)
	f.uncovered += len(b.dirty)
	if f.uncovered >= checkpointChanges {
		f.checkpoint(w)
	}
	if err := w.Commit(f.state.Encode()); err != nil {
		return fmt.Errorf("commit: %w", err)
	}
	f.timer.Committed(&b.view.leases, set)
	if b.atMilestone() {
		f.passed = appendLast(f.passed, f.digest.Report(f.state.Rev), milestones)
	}
	b.w, b.dirty, b.pending, b.changed = nil, nil, 0, false
	return nil
}
