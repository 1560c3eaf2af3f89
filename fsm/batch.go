package fsm

import (
	"fmt"
	"sync"

	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/kv"
)

// batch collects the changes of several commands and commits them in one transaction of the engine: data, history,
// change blocks, metadata, stored results and the log position. When the transaction is full, the batch commits it and
// starts another, always between two commands. Invariant (one commit): after a crash the store is at the end of some
// command. A command that is bigger than a transaction is also committed atomically, because the engine writes it in
// parts and shows none of them before the last.
//
// A long delivery is committed in steps: the engine writes one step, and another goroutine adds its keys to the digest, while the
// commands of the next one are applied. A flush waits for all of that.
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
	ahead    *lookahead     // of the current entry, or nil
	left     int            // bytes of the delivery after the current command
	hashing  sync.WaitGroup // for the goroutine that changes FSM.digest, FSM.scrub and FSM.passed

	dirty    []*slot // keys whose current record may have changed
	pending  int     // estimated bytes of those records
	metadata map[string][]byte
	records  mvcc.RecordWriter
	blocks   mvcc.BlockWriter
	changed  bool           // commit the state even if nothing else has changed
	switched bool           // a restore has replaced the data set, so the view is out of date
	once     bool           // the current command has an idempotency key
	owner    string         // of its result
	author   request.Author // of the current command

	provisional  bool // the result of the current command must not be stored
	newQueueKeys []newQueueKey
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
	// fewHashes is the number of changed keys below which they are not worth a goroutine.
	fewHashes = 16
	// stepBytes is the size from which a batch is committed in the background, if a quarter as much is left of the delivery.
	stepBytes = 128 << 10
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
	if b.f.taken.stale {
		b.f.learnTaken(im)
	}
	if b.begin(im); b.ahead != nil {
		b.ahead.stale = true
	}
	if b.w, err = b.f.store.Engine().Begin(); err != nil {
		return fmt.Errorf("begin a commit: %w", err)
	}
	return nil
}

// begin starts a view on top of im.
func (b *batch) begin(im *mvcc.Image) {
	b.view, b.switched, b.metadata = newView(im), false, map[string][]byte{}
	b.dirty, b.pending, b.changed = nil, 0, false
	b.f.results.Begin(im.Reader)
}

func (b *batch) close() {
	b.hashing.Wait()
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

// size estimates the bytes of the commit.
func (b *batch) size() int {
	return b.w.Bytes() + b.pending + b.f.results.Pending + b.f.directories.Pending
}

// full reports whether the batch must be flushed before the next command.
func (b *batch) full() bool {
	v := b.view
	return b.switched || len(v.slots)+len(v.stepped)+len(v.leases.Slots) > maxSlots || v.deleted > maxDeleted || b.size() >= b.f.batchBytes
}

// commitIfDue is called between two commands.
func (b *batch) commitIfDue() error {
	// The timer of leases reads the newest complete commit, so it must not learn of a pending one.
	mayStep := len(b.view.leases.Slots) == 0 && b.left > b.f.stepBytes/4
	switch {
	case b.full() || b.atMilestone() && !mayStep:
		return b.flush()
	case b.atMilestone() || mayStep && b.size() >= b.f.stepBytes:
		return b.step()
	}
	return nil
}

// settle adds the changes of a transaction to the batch, as the next revision. It reports whether there were any.
func (b *batch) settle(t *txn) (changed bool, err error) {
	slots := t.settled()
	if len(slots) == 0 {
		return false, nil
	}
	b.f.state.Rev = t.rev
	b.noteUndo()
	if b.f.state.Level >= feature.Authors {
		b.blocks.Author = &b.author
	}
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
	if err == nil {
		err = b.settleQueues(len(slots))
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
	if err := b.f.directories.Count(b.view.image.Reader, b.f.metadata.quotas, o.key, old, cur); err != nil {
		return err
	}
	if err := b.view.leases.Count(o.key, old, cur); err != nil {
		return err
	}
	b.queueKeyChanged(o)
	c := mvcc.Change{KeyChange: mvcc.KeyChange{Kind: o.eventType(), Rev: rev, Key: o.key}}
	b.f.hot.Replace(old, cur, b.view.image.Fresh)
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
		if old == o.stored && len(b.view.slots) > stepKeys { // only to save memory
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
		b.hashing.Wait()
		return b.w.Wait()
	}
	b.hashing.Wait()
	b.view.image.Close()
	b.view = nil
	return b.open()
}

// step begins to commit the collected changes in the background, and opens a view that has them.
func (b *batch) step() error {
	stepped := b.view.stepped
	if stepped == nil {
		stepped = map[string]struct{}{}
	}
	for _, o := range b.dirty {
		stepped[o.key] = struct{}{}
	}
	if err := b.collect(); err != nil {
		return err
	}
	r, err := b.w.Continue(b.f.state.Encode())
	if err != nil {
		return fmt.Errorf("commit: %w", err)
	}
	b.view.image.Close()
	b.begin(&mvcc.Image{Reader: r, State: b.f.state, Rev: b.f.state.Rev, Hot: &b.f.hot})
	b.view.stepped = stepped
	return nil
}

// hash adds changed keys to the digests, in the background if they are many. If milestone is not 0, they are the last ones up
// to that revision.
func (b *batch) hash(slots []*slot, milestone kv.Revision) {
	f := b.f
	hash := func() {
		for _, o := range slots {
			f.digest.Replace(o.key, o.stored, o.cur)
			if f.scrub != nil {
				f.scrub.Changed(o.key, o.stored, o.cur)
			}
		}
		if milestone != 0 {
			f.passed = appendLast(f.passed, f.digest.Report(milestone), milestones)
		}
	}
	if b.hashing.Wait(); len(slots) < fewHashes {
		hash()
	} else {
		b.hashing.Go(hash)
	}
}

// writeRecords writes the current records and the indexes of changed keys, and passes the keys to hash. It may then
// free keys and records, so the view must not be used any more.
func (b *batch) writeRecords(slots []*slot, milestone kv.Revision) {
	b.hash(slots, milestone)
	for _, o := range slots {
		b.records.Replace(b.w, b.f.state.Set, o.key, o.stored, o.cur)
	}
	if len(slots) == stepKeys {
		b.hashing.Wait()
		for _, o := range slots {
			*o = slot{}
		}
	}
}

// collect adds the changes to the engine's transaction.
func (b *batch) collect() error {
	f, w := b.f, b.w
	f.markReplayable(w)
	b.view.slots, b.view.sorted = nil, nil // they would keep the keys that writeRecords frees
	leased, err := b.view.leases.Write(w)
	if err != nil {
		return err
	}
	f.state.Live += leased + f.directories.Write(w)
	for from := 0; from < len(b.dirty); from += stepKeys {
		to, milestone := min(from+stepKeys, len(b.dirty)), kv.Revision(0)
		if to == len(b.dirty) && b.atMilestone() {
			milestone = f.state.Rev
		}
		b.writeRecords(b.dirty[from:to], milestone)
	}
	f.results.Write(w)
	for name, v := range b.metadata {
		if err := writeMetadata(w, b.view.image.Reader, name, v); err != nil {
			return err
		}
	}
	b.blocks.End(w, f.state.Set, false)
	f.uncovered += len(b.dirty)
	return nil
}

// commit writes the collected changes and the state in one transaction.
func (b *batch) commit() error {
	f := b.f
	if err := b.collect(); err != nil {
		return err
	}
	if f.uncovered >= checkpointChanges {
		b.hashing.Wait()
		f.checkpoint(b.w)
	}
	if err := b.w.Commit(f.state.Encode()); err != nil {
		return fmt.Errorf("commit: %w", err)
	}
	b.hashing.Wait()
	f.timer.Committed(&b.view.leases, f.state.Set)
	b.w, b.dirty, b.pending, b.changed = nil, nil, 0, false
	return nil
}
