package engine

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/framing"
	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/internal/storage/tree"
)

const (
	checksumBytes = 4
	// entryOverheadBytes is added to the size of each entry's key and value. It exceeds the size of a node in
	// Badger's memtable, so that a transaction within the limit on bytes is also within Badger's limit on entries.
	entryOverheadBytes = 112
	// storedOverheadBytes covers an entry's header, sequence number and checksums in the write-ahead log or a table.
	storedOverheadBytes = 32
	// keyListBytes is the approximate size of one list of keys in a part.
	keyListBytes = 64 << 10
	// listsAtOnce is the number of key lists that one transaction deletes. It is part of the format: see dropLists.
	listsAtOnce = 1000
	// spareBytes is the size of the biggest buffer that is kept for the next writer.
	spareBytes = 1 << 20
	// A commit becomes a burst (see tree.Burst) when it has filled burstMemTables memtables. maxBurstBytes bounds
	// level 0 meanwhile.
	burstMemTables = 2
	maxBurstBytes  = 1 << 30
)

var reservedPrefix = []byte("!badger!")

// entryBytes returns the size that an entry is counted with in a transaction. The key counts twice, because a part
// also lists its keys.
func entryBytes(key, value int) int { return 2*key + value + entryOverheadBytes }

// StoredBytes returns the size on disk of an entry whose key and value have the given lengths, in the unit of
// Engine.Room. It includes the copy of the key that a commit in parts writes.
func StoredBytes(key, value int) int { return 2*key + value + storedOverheadBytes }

func checkKey(key []byte) error {
	switch {
	case len(key) == 0:
		return fmt.Errorf("%w: empty key", ErrInvalid)
	case len(key) > MaxKeyBytes:
		return fmt.Errorf("%w: a key of %d bytes is longer than %d", ErrInvalid, len(key), MaxKeyBytes)
	case key[0] == 0 || bytes.HasPrefix(key, reservedPrefix):
		return fmt.Errorf("%w: the key prefixes 0x00 and %q are reserved", ErrInvalid, reservedPrefix)
	}
	return nil
}

func checkValue(value []byte) error {
	// Invariant (values in the tree): Badger moves values from its threshold on into the value log. Its collection
	// there can lose them, and they then read as empty.
	if len(value) > MaxValueBytes {
		return fmt.Errorf("%w: a value of %d bytes is longer than %d; store it in pieces", ErrInvalid, len(value), MaxValueBytes)
	}
	return nil
}

// sealed returns the stored form of a value in a new slice.
func sealed(key, value []byte) []byte {
	return framing.AppendStored(make([]byte, 0, len(value)+checksumBytes), key, value)
}

// unseal verifies the checksum of a stored value and returns the value, a slice of stored.
func (e *Engine) unseal(key, stored []byte) ([]byte, error) {
	value, ok := framing.CutStored(key, stored)
	if !ok {
		dbdir.ScheduleVerify(e.cfg.Dir)
		return nil, fmt.Errorf("%w: the value of key %q, %d bytes, does not match its checksum", ErrCorrupt, key, len(stored))
	}
	return value, nil
}

// Writer collects the changes of one commit. It must not be used concurrently, and must end with Commit or Discard.
//
// If the changes exceed one Badger transaction, the writer writes some of them in parts before Commit. The sequence
// number of the parts is that of the newest commit plus one. The last transaction, which completes the commit, has
// that number plus two, and only it contains the state. No reader uses a sequence number between two commits, so
// nobody sees the parts early. Each part lists its keys, so that a rollback can restore their previous values.
//
// A commit in parts must be durable before the values that it replaces may go. A rollback and a burst get there by a
// flush, so they bypass the write-ahead log even if the engine keeps one.
type Writer struct {
	e   *Engine
	seq uint64 // sequence number of the transaction that completes the commit
	buf buffers
	// size is the size of the open transaction, total that of the whole commit, as entryBytes counts.
	size, total int
	lists       uint32 // key lists in the parts
	burst       bool   // the commit has begun a burst
	undo        bool   // set for a rollback, whose parts list no keys
	direct      bool   // the rest of the commit bypasses the write-ahead log
	err         error  // the first error of Set or Delete
	ended       bool
	pending     *pendingCommit // of the last Continue, until Wait
	entry       LogEntry       // see Replayable
	began       time.Time
}

// buffers are reused by the next writer.
type buffers struct {
	txn   []tree.Change // the open transaction
	keys  []writtenKey  // of the open transaction
	list  []byte        // for listKeys
	bytes []byte        // stored values; the transaction refers to them, so a full buffer is replaced and not grown
}

// alike returns new buffers that hold as much as b has in it.
func (b *buffers) alike() buffers {
	return buffers{txn: make([]tree.Change, 0, len(b.txn)*9/8), keys: make([]writtenKey, 0, len(b.keys)*9/8), bytes: make([]byte, 0, len(b.bytes)*9/8)}
}

type writtenKey struct {
	key, value []byte
	deleted    bool
}

// Begin starts a commit. It blocks until the previous writer has ended.
func (e *Engine) Begin() (*Writer, error) {
	if err := e.data.Usable(); err != nil {
		return nil, err
	}
	e.writing.Lock()
	// The writer calls Leave when it ends. Close does not wait for writing, so the engine may have been closed
	// meanwhile.
	if err := e.data.Enter(); err != nil {
		e.writing.Unlock()
		return nil, err
	}
	if err := e.repair(); err != nil {
		e.data.Leave()
		e.writing.Unlock()
		return nil, e.supervisor.Fail(err)
	}
	return e.writer(), nil
}

func (e *Engine) writer() *Writer {
	w := &Writer{e: e, seq: e.newest.Load().seq + 2, buf: e.spare, began: time.Now()}
	e.spare = buffers{}
	return w
}

func (w *Writer) reset() {
	clear(w.buf.txn)
	clear(w.buf.keys)
	w.buf.txn, w.buf.keys, w.buf.bytes, w.size = w.buf.txn[:0], w.buf.keys[:0], w.buf.bytes[:0], 0
}

// change adds a stored value to the open transaction, or a deletion if stored is nil.
func (w *Writer) change(key, stored []byte) {
	w.buf.txn = append(w.buf.txn, tree.Change{Key: key, Value: stored})
}

// BatchBytes returns the approximate size, as counted by Writer.Bytes, up to which a commit takes a single Badger
// transaction. Such commits are the cheapest.
func (e *Engine) BatchBytes() int { return e.batchBytes }

// Backlogged reports whether compactions have yet to catch up with earlier commits. Another big commit would then be slow.
func (e *Engine) Backlogged() bool {
	if e.data.Enter() != nil {
		return false
	}
	defer e.data.Leave()
	return e.data.LevelZero() >= e.cfg.NumLevelZeroTablesStall
}

// Bytes returns the size of the commit so far, in the unit of BatchBytes.
func (w *Writer) Bytes() int { return w.total }

// Set sets key to a copy of value. A commit may change each key only once. The caller must not modify key until Commit
// or Discard returns. Commit reports the error of an invalid entry.
func (w *Writer) Set(key, value []byte) {
	if w.accepts(key, value) {
		w.err = w.set(key, value)
	}
}

// Delete deletes key. The rules of Set apply.
func (w *Writer) Delete(key []byte) {
	if w.accepts(key, nil) {
		w.err = w.delete(key)
	}
}

// accepts checks an entry from the caller and reports whether it can be written.
func (w *Writer) accepts(key, value []byte) bool {
	if w.err == nil {
		w.err = errors.Join(checkKey(key), checkValue(value))
	}
	return w.err == nil && !w.ended
}

func (w *Writer) set(key, value []byte) error {
	if err := w.reserve(key, len(value)); err != nil {
		return err
	}
	if n := len(value) + checksumBytes; cap(w.buf.bytes)-len(w.buf.bytes) < n {
		w.buf.bytes = make([]byte, 0, max(n, 2*cap(w.buf.bytes), 4<<10))
	}
	at := len(w.buf.bytes)
	w.buf.bytes = framing.AppendStored(w.buf.bytes, key, value)
	w.change(key, w.buf.bytes[at:])
	w.buf.keys = append(w.buf.keys, writtenKey{key: key, value: w.buf.bytes[at : at+len(value)]})
	return nil
}

func (w *Writer) delete(key []byte) error {
	if err := w.reserve(key, 0); err != nil {
		return err
	}
	w.change(key, nil)
	w.buf.keys = append(w.buf.keys, writtenKey{key: key, deleted: true})
	return nil
}

// reserve makes space in the transaction for an entry. If necessary, it first writes a part.
func (w *Writer) reserve(key []byte, valueBytes int) error {
	n := entryBytes(len(key), valueBytes)
	if len(w.buf.keys) > 0 && w.size+n > w.e.batchBytes {
		if err := w.writePart(); err != nil {
			return err
		}
	}
	w.size += n
	w.total += n
	return nil
}

// writePart writes the open transaction as a part of the commit and opens the next one.
func (w *Writer) writePart() error {
	seq := w.seq
	if !w.undo {
		seq--
		w.listKeys()
		if table := w.e.cfg.MemTableBytes; !w.burst && int64(w.total) > burstMemTables*table {
			w.burst, w.direct = true, true
			w.e.tree.Burst.Begin(int(maxBurstBytes / table))
		}
	}
	if err := w.write(seq); err != nil {
		return err
	}
	w.reset()
	return nil
}

func partKey(n uint32) []byte { return binary.BigEndian.AppendUint32(bytes.Clone(partPrefix), n) }

// listKeys adds the lists of the transaction's keys to the transaction. In a list, the length of each key precedes
// it.
func (w *Writer) listKeys() {
	list := w.buf.list[:0]
	for i, k := range w.buf.keys {
		list = append(binary.AppendUvarint(list, uint64(len(k.key))), k.key...)
		if len(list) < keyListBytes && i < len(w.buf.keys)-1 {
			continue
		}
		name := partKey(w.lists)
		w.change(name, sealed(name, list))
		w.lists++
		list = list[:0]
	}
	w.buf.list = list
}

// Commit completes the commit and stores state with it; Engine.State then returns that state. All changes become
// visible at once, whatever their size. If the process is killed during Commit, all of them are kept or none. After
// Commit has returned nil, only a power cut can lose them, until the next Sync (but see Replayable). An error that
// matches ErrInvalid means that the commit was discarded. Any other means that the engine has failed or is closed.
func (w *Writer) Commit(state []byte) error {
	if w.ended {
		return fmt.Errorf("commit: %w", ErrClosed)
	}
	if w.err == nil {
		w.err = checkValue(state)
	}
	if w.err == nil {
		w.err = w.complete(state)
	}
	if w.err != nil {
		w.Discard()
		return w.err
	}
	w.end()
	return nil
}

// fits reports whether the open transaction has space for the entries that complete the commit.
func (w *Writer) fits(state []byte) bool {
	lists := int(min(w.lists, listsAtOnce)) * entryBytes(len(partPrefix)+4, 0)
	return w.size+lists+entryBytes(len(stateKey), len(state)) <= w.e.batchBytes
}

func (w *Writer) complete(state []byte) error {
	if !w.fits(state) && len(w.buf.keys) > 0 {
		if err := w.writePart(); err != nil {
			return err
		}
	}
	if w.e.cfg.completing != nil {
		w.e.cfg.completing()
	}
	for i := range min(w.lists, listsAtOnce) {
		w.change(partKey(i), nil)
	}
	stored := sealed(stateKey, state)
	w.change(stateKey, stored)
	if err := w.write(w.seq); err != nil {
		return err
	}
	if w.lists > 0 {
		if err := w.dropLists(); err != nil {
			return err
		}
		// Once the commit is published, a compaction may drop the values that its parts replaced. A crash that lost
		// only this transaction would then leave parts that cannot be rolled back.
		if w.e.unlogged.Load() {
			w.e.rollbacks.add(w.e.tree, w.seq-2)
		} else if err := w.e.sync(w.direct); err != nil {
			return err
		}
	}
	w.e.publish(w.seq, stored[:len(state):len(state)])
	w.e.counters.commits.Add(1)
	w.e.counters.bytes.Add(uint64(w.total))
	return nil
}

// dropLists deletes the key lists that the last transaction of a commit has left.
//
// Invariant (bounded steps): no transaction grows with its commit. The delete of a big range has more lists than one
// transaction can delete. Of 2500 lists, the last transaction deletes 0 to 999, and without list 0 the commit is
// complete. dropLists then deletes 2499 to 1500, and 1499 to 1000. So after a crash, list 1000 exists if any is left.
// Versions up to 0.2.0 don't look for it. If a later rollback of theirs reads such a list, it only gives those keys
// the values that they have.
func (w *Writer) dropLists() error {
	for w.lists > listsAtOnce {
		w.reset()
		for range min(w.lists-listsAtOnce, listsAtOnce) {
			w.lists--
			w.change(partKey(w.lists), nil)
		}
		if err := w.write(w.seq); err != nil {
			return err
		}
	}
	return nil
}

// Discard ends the writer without a commit and rolls back the parts that it has written. It is idempotent, and has no
// effect after Commit.
func (w *Writer) Discard() {
	if w.ended {
		return
	}
	_ = w.Wait() // Engine.Err reports a failure
	if w.lists > 0 && w.e.Err() == nil {
		if err := w.e.rollBack(); err != nil {
			_ = w.e.supervisor.Fail(err)
		}
	}
	w.end()
}

func (w *Writer) end() {
	w.ended = true
	if w.burst {
		w.e.tree.Burst.End(w.e.data.LevelZero())
	}
	if cap(w.buf.bytes) <= spareBytes && w.e.Err() == nil { // a write that hangs still has the buffers
		w.reset()
		w.e.spare = w.buf
	}
	w.buf = buffers{}
	w.e.boundReplay(time.Since(w.began))
	w.e.data.Leave()
	w.e.writing.Unlock()
}

// write commits the open transaction at sequence number seq.
//
// Invariant (first error is final): Badger acknowledges writes after an error and loses them at the next start.
func (w *Writer) write(seq uint64) error {
	if err := w.Wait(); err != nil {
		return err
	}
	e := w.e
	e.tombstones.cut(w.buf.keys, w.seq)
	e.rows.update(w.buf.keys, w.seq)
	e.spans.update(w.buf.keys, w.seq)
	if err := e.Err(); err != nil {
		return err
	}
	return e.data.Write("commit", func() error {
		err := e.store(w.buf.txn, seq, w.entry, w.direct)
		if err == nil && e.cfg.commitFault != nil {
			err = e.cfg.commitFault(seq)
		}
		return err
	})
}

// repair rolls back the commit that a crash has interrupted, if there is one.
// To complete it from the caller's log instead, the engine would have to rely on a repeatable evaluation.
func (e *Engine) repair() error {
	if !e.torn {
		return nil
	}
	e.torn = false
	return e.rollBack()
}

// dropOldLists finishes a dropLists that a crash has interrupted.
func (e *Engine) dropOldLists() error {
	w := &Writer{e: e, seq: e.newest.Load().seq}
	for w.lists = listsAtOnce; ; w.lists++ {
		_, _, found, err := e.getAt(nil, partKey(w.lists), w.seq)
		if err != nil {
			return err
		}
		if !found {
			return w.dropLists()
		}
	}
}

// rollBack restores all keys that an incomplete commit has written to their values at the newest complete commit. It
// does this in a commit of its own, which keeps the state. If a crash interrupts the rollback, the next start retries
// it and writes the same values at the same sequence number.
func (e *Engine) rollBack() error {
	last := e.newest.Load()
	w := e.writer()
	w.undo, w.direct = true, true
	near := new(tree.Recent)
	defer near.Release()
	for ; ; w.lists++ {
		list, _, found, err := e.getAt(nil, partKey(w.lists), last.seq+1)
		if err != nil {
			return fmt.Errorf("roll back: %w", err)
		}
		if !found {
			break
		}
		if err := w.restore(near, last, list); err != nil {
			return fmt.Errorf("roll back: %w", err)
		}
	}
	if err := w.complete(last.state); err != nil {
		return fmt.Errorf("roll back: %w", err)
	}
	e.cfg.Logger.Info("rolled back an incomplete commit", "bytes", w.total)
	return nil
}

// restore writes the values that the keys in list had at commit last.
func (w *Writer) restore(near *tree.Recent, last *commit, list []byte) error {
	for d := (codec.Decoder{Buf: list}); len(d.Buf) > 0; {
		key := d.Bytes()
		if d.Err != nil {
			return fmt.Errorf("%w: a key list of an incomplete commit has an invalid length", ErrCorrupt)
		}
		value, _, found, err := w.e.getAt(near, key, last.seq)
		if err != nil {
			return err
		}
		if found {
			err = w.set(key, value)
		} else {
			err = w.delete(key)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
