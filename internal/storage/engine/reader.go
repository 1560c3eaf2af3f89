package engine

import (
	"bytes"
	"cmp"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/internal/storage/tree"
)

// readers is the registry of open readers: a ring, in the order in which they were opened, which is also the order of
// their commits. The engine needs it because Badger in managed mode drops old values without regard to its readers.
type readers struct {
	mu     sync.Mutex
	ring   Reader // ring.next is the oldest reader
	purged uint64 // Badger's discard timestamp
	// passedOn has the blocks of the last reader that called Resume, unless another one has taken them.
	passedOn atomic.Pointer[tree.Recent]
}

func (rs *readers) init() { rs.ring.next, rs.ring.prev = &rs.ring, &rs.ring }

func (rs *readers) all() (out []*Reader) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for r := rs.ring.next; r != &rs.ring; r = r.next {
		out = append(out, r)
	}
	return out
}

// floor returns the lowest sequence number that an open or future reader can have.
func (e *Engine) floor() uint64 {
	e.readers.mu.Lock()
	defer e.readers.mu.Unlock()
	return e.floorLocked()
}

// floorLocked is floor with readers.mu held. New readers take the newest commit under mu, so they are never below it.
func (e *Engine) floorLocked() uint64 {
	if oldest := e.readers.ring.next; oldest != &e.readers.ring {
		return oldest.floor
	}
	return e.newest.Load().seq
}

// purge lets Badger drop the versions that no reader can see. It sets Badger's discard timestamp, which Badger
// forgets when it closes. Without it the use of disk and memory would grow without bound.
func (e *Engine) purge() {
	rs := &e.readers
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if seq := e.rollbacks.limit(e.tree, e.floorLocked()); seq > rs.purged {
		rs.purged = seq
		e.db.SetDiscardTs(seq)
	}
}

// Reader reads the store as of one commit; later commits do not affect it. It is safe for concurrent use, but its
// calls run one at a time. It must be closed. The engine revokes a reader that keeps replaced values on disk for
// longer than Config.MaxReaderAge: the next call of the reader, and of each of its iterators, then returns
// ErrRevoked.
type Reader struct {
	e      *Engine
	at     *commit
	opened time.Time
	// floor is the sequence number of the newest complete commit when the reader was opened. It is below that of at if the
	// reader is from Writer.Continue; pending is then the commit at.
	floor   uint64
	pending *pendingCommit

	// Guarded by e.readers.mu.
	prev, next *Reader
	maxAge     time.Duration

	mu    sync.Mutex
	err   error // why the reader is closed, nil while it is open
	iters map[*Iterator]struct{}
	// idle holds cursors that earlier scans have left for reuse: one ascending, one descending. Opening a cursor costs
	// more than most scans.
	idle [2]*tree.Cursor
	// recent is set after manyGets calls of Get, as in a scan of values that are stored apart from their keys.
	gets    int
	recent  *tree.Recent
	resumed bool
}

const manyGets = 16

// Read opens a reader of the newest commit. It never waits for a commit.
func (e *Engine) Read() (*Reader, error) { return e.read(nil, nil) }

// read opens a reader of the pending commit at, or of the newest commit if at is nil.
func (e *Engine) read(at *commit, pending *pendingCommit) (*Reader, error) {
	r := &Reader{e: e, pending: pending, opened: time.Now(), maxAge: e.cfg.MaxReaderAge}
	rs := &e.readers
	rs.mu.Lock()
	defer rs.mu.Unlock()
	// Check under mu: evictReaders also takes it, so it cannot miss this reader.
	if err := e.data.Usable(); err != nil {
		return nil, err
	}
	newest := e.newest.Load()
	r.at, r.floor = cmp.Or(at, newest), newest.seq
	r.prev, r.next = rs.ring.prev, &rs.ring
	r.prev.next, rs.ring.prev = r, r
	return r, nil
}

// State returns the state of the reader's commit. The caller must not modify it.
func (r *Reader) State() []byte { return r.at.state }

// Extend replaces Config.MaxReaderAge for this reader. maxAge counts from the opening of the reader. Snapshot streams
// need it, because sending one to another node takes long.
func (r *Reader) Extend(maxAge time.Duration) {
	r.e.readers.mu.Lock()
	defer r.e.readers.mu.Unlock()
	r.maxAge = maxAge
}

// Resume makes r go on with the blocks that the last such reader has read. It suits a series of short readers whose
// keys lie near each other. It has no effect after a Get.
func (r *Reader) Resume() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.err != nil || r.gets > 0 {
		return
	}
	r.gets, r.resumed = manyGets, true
	r.recent = r.e.readers.passedOn.Swap(nil)
	if r.recent == nil {
		r.recent = new(tree.Recent)
	}
}

// Close releases the reader and its iterators. It is idempotent.
func (r *Reader) Close() { r.end(ErrClosed) }

// end closes the reader's cursors, then removes the reader from the registry. It waits for a call in progress, which
// therefore still reads complete data. Keys and values that iterators have returned are copies and stay valid.
func (r *Reader) end(reason error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.err != nil {
		return
	}
	r.err = reason
	rs := &r.e.readers
	if r.resumed {
		r.recent = rs.passedOn.Swap(r.recent)
	}
	r.parkLocked()
	rs.mu.Lock()
	defer rs.mu.Unlock()
	r.prev.next, r.next.prev = r.next, r.prev
}

// parkLocked closes all cursors of the reader. Its scans continue at their positions with new ones.
func (r *Reader) parkLocked() {
	r.recent.Release()
	for it := range r.iters {
		it.parkLocked()
	}
	for i, b := range r.idle {
		if b != nil {
			b.Close()
			r.idle[i] = nil
		}
	}
}

// enter begins a call. It locks mu, or returns an error if the reader is closed.
func (r *Reader) enter() error {
	r.mu.Lock()
	if err := r.err; err != nil {
		r.mu.Unlock()
		return err
	}
	return nil
}

// Get returns the value of key. The caller owns the slice.
func (r *Reader) Get(key []byte) (value []byte, found bool, err error) {
	if len(key) == 0 || key[0] == 0 {
		return nil, false, fmt.Errorf("%w: a key is empty or begins with 0x00", ErrInvalid)
	}
	if err := r.enter(); err != nil {
		return nil, false, err
	}
	defer r.mu.Unlock()
	r.e.counters.reads.Add(1)
	if k := r.pending.find(key); k != nil {
		return bytes.Clone(k.value), !k.deleted, nil
	}
	if r.gets++; r.gets == manyGets {
		r.recent = new(tree.Recent)
	}
	value, _, found, err = r.e.getAt(r.recent, key, r.at.seq)
	return value, found, err
}

// Prefetch lets the disk begin to read key for a later Get, which reports any error. The reads of several keys then
// overlap.
// If the kernel has the data already, this makes the event of a watch about 5 % slower.
func (r *Reader) Prefetch(key []byte) {
	err := r.enter()
	if err != nil {
		return
	}
	defer r.mu.Unlock()
	defer dbdir.CatchPanic(&err)
	r.e.tree.Prefetch(key, r.at.seq)
}

// getAt returns a copy of key's value at sequence number seq, and the sequence number that wrote it. It verifies the
// checksum. near has the blocks of earlier gets, or is nil.
func (e *Engine) getAt(near *tree.Recent, key []byte, seq uint64) (value []byte, wrote uint64, found bool, err error) {
	defer dbdir.CatchPanic(&err)
	stored, wrote, found, err := e.tree.GetNear(near, key, seq)
	if !found {
		return nil, 0, false, err
	}
	value, err = e.unseal(key, stored)
	return value, wrote, err == nil, err
}

// revokeOld revokes the readers that have kept replaced values on disk for too long.
func (e *Engine) revokeOld() {
	rs := &e.readers
	newest := e.newest.Load().seq
	rs.mu.Lock()
	var old []*Reader
	for r := rs.ring.next; r != &rs.ring && r.floor < newest; r = r.next {
		if r.at.seq < newest && time.Since(r.opened) > r.maxAge {
			old = append(old, r)
		}
	}
	rs.mu.Unlock()
	for _, r := range old {
		r.end(ErrRevoked)
	}
}

// evictReaders waits up to Config.CloseGrace for readers to be closed, then closes the others.
func (e *Engine) evictReaders() {
	for began := time.Now(); len(e.readers.all()) > 0 && time.Since(began) < e.cfg.CloseGrace; {
		<-time.After(time.Millisecond)
	}
	for _, r := range e.readers.all() {
		r.Close()
	}
}

// parkAll closes every cursor; scans open a new one at their next call. A cursor keeps replaced tables on disk and
// flushed memtables in memory.
func (e *Engine) parkAll() {
	for _, r := range e.readers.all() {
		r.mu.Lock()
		r.parkLocked()
		r.mu.Unlock()
	}
}

// Record is a key and its value.
type Record struct{ Key, Value []byte }

// Export calls fn with every record of the reader's commit, in ascending order of keys. It includes the engine's own
// record of the commit's state, so that a restored database has that state. Two exports of one reader are equal. The
// slices of a record are valid only during the call. fn may block; it holds no lock of Badger. If fn returns an
// error, Export stops and returns it.
func (r *Reader) Export(fn func(Record) error) error {
	if state := r.State(); state != nil {
		if err := fn(Record{Key: stateKey, Value: state}); err != nil {
			return err
		}
	}
	it := r.Scan(ScanOptions{})
	defer it.Close()
	for it.Next() {
		if err := fn(Record{Key: it.Key(), Value: it.Value()}); err != nil {
			return err
		}
	}
	return it.Err()
}
