package raftstore

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	badger "github.com/dgraph-io/badger/v2"
	"github.com/hashicorp/raft"

	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/internal/storage/supervisor"
	"github.com/settkv/sett/internal/storage/tree"
)

// bounds are the first and last index of the log. Both are 0 if it is empty.
type bounds struct{ first, last uint64 }

// logStore implements raft.LogStore and raft.MonotonicLogStore.
type logStore struct {
	supervisor *supervisor.Supervisor
	db         *database
	cache      *cache
	phase      func(string, bool)

	// bounds never names more entries than are on disk. A deletion publishes the new bounds first and deletes afterwards,
	// so that a reader that misses an entry can tell a deletion from a loss. Written under db.writeMu.
	bounds atomic.Pointer[bounds]
}

var _ raft.MonotonicLogStore = (*logStore)(nil) // raft finds it by a type assertion

// IsMonotonic tells raft that this log has no gaps. raft then clears the old entries when it installs a snapshot. They
// may never have been committed and may differ from those of the other nodes.
func (l *logStore) IsMonotonic() bool { return true }

// FirstIndex returns the lowest index in the log, or 0 if it is empty. It reads memory only.
func (l *logStore) FirstIndex() (uint64, error) {
	if err := l.db.Usable(); err != nil {
		return 0, err
	}
	return l.bounds.Load().first, nil
}

// LastIndex returns the highest index in the log, or 0 if it is empty. It reads memory only.
func (l *logStore) LastIndex() (uint64, error) {
	if err := l.db.Usable(); err != nil {
		return 0, err
	}
	return l.bounds.Load().last, nil
}

// GetLog reads the entry at index into out. Data and extensions may be shared with other readers and must not be changed.
// raft.ErrLogNotFound means that index is outside the log. If an entry within the log is missing or unreadable, the store
// fails (see readError).
func (l *logStore) GetLog(index uint64, out *raft.Log) error {
	if err := l.db.Usable(); err != nil {
		return err
	}
	if !l.has(index) {
		return raft.ErrLogNotFound
	}
	if l.cache.get(index, out) {
		return nil
	}
	// raft-badger's decoder reuses the buffers of the entry that it decodes into. A reader may still use those from an
	// earlier call.
	var fresh raft.Log
	err := l.db.read(func(in inner) error { return getVerified(in, &l.db.tree, index, &fresh) })
	switch {
	case err == nil && fresh.Index == index:
		*out = fresh
		return nil
	case errors.Is(err, ErrClosed):
		return err
	case l.supervisor.Err() != nil:
		return l.supervisor.Err()
	case !l.has(index):
		return raft.ErrLogNotFound // deleted in the meantime
	case errors.Is(err, raft.ErrLogNotFound):
		err = fmt.Errorf("%w: %w: no entry %d", ErrHole, ErrCorrupt, index)
	case err == nil:
		err = fmt.Errorf("%w: entry %d reads as entry %d", ErrCorrupt, index, fresh.Index)
	default:
		err = readError(index, err)
	}
	dbdir.ScheduleVerify(l.db.opt.Dir)
	return l.supervisor.Fail(err)
}

// readError returns the error of a failed read. It matches ErrCorrupt unless the system has caused it.
func readError(index uint64, err error) error {
	if dbdir.Environmental(err) && !dbdir.Missing(err) {
		return fmt.Errorf("read entry %d: %w", index, err)
	}
	return fmt.Errorf("%w: read entry %d: %w", ErrCorrupt, index, err)
}

// valuePointerBytes is the size of what a table holds for an entry in the value log. Every encoded entry is longer.
const valuePointerBytes = 12

// getVerified reads an entry from bytes that were compared with their checksum. raft-badger would read a small entry
// from the mapped table, whose bytes can change after a check, so the entry is decoded from the tree's verified copy.
// Badger verifies the copy that it reads from the value log, so a wrong pointer fails there.
func getVerified(in inner, lsm *tree.Tree, index uint64, out *raft.Log) error {
	key := entryKey(index)
	stored, _, found, err := lsm.Get(key, math.MaxUint64)
	switch {
	case err != nil:
		return err
	case !found:
		return raft.ErrLogNotFound
	case len(stored) > valuePointerBytes:
		return decodeEntry(stored, out)
	}
	return lsm.Verified(key, key, func() error { return in.GetLog(index, out) })
}

func (l *logStore) has(index uint64) bool {
	b := l.bounds.Load()
	return index != 0 && index >= b.first && index <= b.last
}

// StoreLog appends one entry, as StoreLogs does.
func (l *logStore) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

// StoreLogs appends logs and returns nil once they are on stable storage. It rejects entries that don't continue the log
// (ErrNotContiguous) or are too big (ErrEntryTooBig), and then writes nothing. A batch that doesn't fit one Badger
// transaction is written in several, in order, so that a crash leaves a prefix of it. The cache keeps the entries, so
// their bytes must not be changed afterwards. Every other error is final.
func (l *logStore) StoreLogs(logs []*raft.Log) error {
	if err := l.db.Usable(); err != nil {
		return err
	}
	if len(logs) == 0 {
		return nil
	}
	l.db.writeMu.Lock()
	defer l.db.writeMu.Unlock()
	l.phase("append", true)
	defer l.phase("append", false)

	// Invariant (contiguous log): an append must continue the log.
	next, total := logs[0].Index, int64(0)
	if b := l.bounds.Load(); b.last != 0 {
		next = b.last + 1
	}
	for _, log := range logs {
		if log.Index == 0 || log.Index != next {
			return fmt.Errorf("%w: got entry %d, want %d", ErrNotContiguous, log.Index, next)
		}
		n := len(log.Data) + len(log.Extensions)
		if n > MaxEntryBytes {
			return fmt.Errorf("%w: entry %d has %d bytes, the limit is %d", ErrEntryTooBig, log.Index, n, MaxEntryBytes)
		}
		total += encodedBytes(log)
		next++
	}
	if err := l.supervisor.AwaitSpace(total); err != nil {
		return err
	}
	for len(logs) > 0 {
		n := fit(logs)
		err := l.storeChunkLocked(logs[:n])
		for errors.Is(err, badger.ErrTxnTooBig) && n > 1 { // nothing was written
			n /= 2
			err = l.storeChunkLocked(logs[:n])
		}
		if errors.Is(err, badger.ErrTxnTooBig) {
			return fmt.Errorf("%w: entry %d: %w", ErrEntryTooBig, logs[0].Index, err)
		}
		if err != nil {
			return err
		}
		logs = logs[n:]
	}
	return nil
}

// storeChunkLocked writes logs in one transaction.
func (l *logStore) storeChunkLocked(logs []*raft.Log) error {
	if err := l.db.write("append", func(in inner) error { return in.StoreLogs(logs) }); err != nil {
		return err
	}
	l.cache.append(logs)
	l.bounds.Store(&bounds{cmp.Or(l.bounds.Load().first, logs[0].Index), logs[len(logs)-1].Index})
	return nil
}

// encodedBytes returns an upper bound of the encoded size of an entry. The constant covers field names, numbers and time.
func encodedBytes(l *raft.Log) int64 {
	return int64(len(l.Data)+len(l.Extensions)) + 192
}

// fit returns how many of logs are within the bounds of one append transaction. It is at least one.
func fit(logs []*raft.Log) int {
	var all int64
	for i, log := range logs {
		all += encodedBytes(log)
		if i > 0 && (i >= maxChunkEntries || all > maxChunkBytes) {
			return i
		}
	}
	return len(logs)
}

// DeleteRange deletes the existing entries from lo to hi. They must be a prefix or a suffix of the log, or all of it.
// Otherwise it returns ErrMiddle. An append waits for at most one chunk of a prefix deletion.
//
// Invariant (contiguous log): a crash at any moment leaves a log without a hole.
func (l *logStore) DeleteRange(lo, hi uint64) error {
	for {
		more, err := l.deleteSome(lo, hi)
		if err != nil || !more {
			return err
		}
		// Only raft's snapshot goroutine deletes a prefix, and nothing waits for it.
		<-time.After(deletePause)
	}
}

// deleteSome deletes all of [lo, hi], or one chunk if it is a prefix. It reports whether more is to be deleted.
func (l *logStore) deleteSome(lo, hi uint64) (more bool, err error) {
	l.db.writeMu.Lock()
	defer l.db.writeMu.Unlock()
	if err := l.db.Usable(); err != nil {
		return false, err
	}
	b := *l.bounds.Load()
	lo, hi = max(lo, b.first), min(hi, b.last)
	switch {
	case b.last == 0 || lo > hi:
		return false, nil
	case lo == b.first && hi == b.last:
		return false, l.dropAllLocked()
	case lo == b.first:
		if hi-lo >= deleteChunk {
			hi, more = lo+deleteChunk-1, true
		}
		l.publish(bounds{hi + 1, b.last})
		if err := l.deleteChunkLocked(lo, hi); err != nil || more {
			return more, err
		}
		// A replay stops at a corrupt entry, also at a deleted one.
		return false, l.db.write("flush", func(inner) error { l.db.tree.Flush(); return nil })
	case hi == b.last:
		return false, l.deleteSuffixLocked(lo)
	}
	return false, fmt.Errorf("%w: %d to %d of %d to %d", ErrMiddle, lo, hi, b.first, b.last)
}

// deleteSuffixLocked deletes the entries from lo on, the newest first. If the oldest were deleted first, a crash in
// between would leave a hole, and the node could never start again.
func (l *logStore) deleteSuffixLocked(lo uint64) error {
	b := *l.bounds.Load()
	for last := b.last; last >= lo; {
		from := last - min(last-lo, deleteChunk-1)
		l.publish(bounds{b.first, from - 1})
		if err := l.deleteChunkLocked(from, last); err != nil {
			return err
		}
		last = from - 1
	}
	return nil
}

// dropAllLocked empties the log. A short log is deleted in one transaction. A longer one is replaced by a new database,
// which takes no longer for a long log, leaves no tombstones, and frees the disk space.
func (l *logStore) dropAllLocked() error {
	b := *l.bounds.Load()
	if b.last == 0 {
		return l.db.Usable()
	}
	l.publish(bounds{})
	if b.last-b.first < deleteChunk {
		return l.deleteChunkLocked(b.first, b.last)
	}
	return l.db.replace()
}

// publish sets the bounds for all readers. The caller then deletes the entries outside b.
func (l *logStore) publish(b bounds) {
	l.bounds.Store(&b)
	l.cache.keep(b)
}

// deleteChunkLocked deletes at most deleteChunk entries, which fit one transaction.
func (l *logStore) deleteChunkLocked(lo, hi uint64) error {
	// raft-badger deletes the keys that it reads until it finds a later entry, and a corrupt key could name any entry.
	stop := hi + 1
	if !l.has(stop) {
		stop = math.MaxUint64
	}
	return l.db.write("delete", func(in inner) error {
		err := l.db.tree.Verified(entryKey(lo), entryKey(stop), func() error { return in.DeleteRange(lo, hi) })
		// A key that was wrong only while raft-badger read it leaves its entry in the log.
		for i := lo; i <= hi && err == nil; i++ {
			var left bool
			if _, _, left, err = l.db.tree.Get(entryKey(i), math.MaxUint64); left {
				err = fmt.Errorf("%w: entry %d is left after its deletion", ErrCorrupt, i)
			}
		}
		return err
	})
}

// load sets the bounds at Open and reads the newest entries back, or all of them. Recovery has just verified all
// tables, but not the entries in older value-log files.
func (l *logStore) load(found bounds, all bool) error {
	var b bounds
	if err := l.db.read(func(in inner) (err error) {
		if b.first, err = in.FirstIndex(); err == nil {
			b.last, err = in.LastIndex()
		}
		return err
	}); err != nil {
		return fmt.Errorf("read bounds of the log: %w", err)
	}
	if found != b {
		return fmt.Errorf("%w: recovery found entries %d to %d, the open log has %d to %d",
			ErrCorrupt, found.first, found.last, b.first, b.last)
	}
	l.bounds.Store(&b)
	if b.last == 0 {
		return nil
	}
	from := b.first
	if !all && b.last-b.first >= verifyTail {
		from = b.last - verifyTail + 1
	}
	for i := from; i <= b.last; i++ {
		var log raft.Log
		err := l.db.read(func(in inner) error { return getVerified(in, &l.db.tree, i, &log) })
		switch {
		case errors.Is(err, raft.ErrLogNotFound):
			return fmt.Errorf("%w: no entry %d in %d to %d", ErrHole, i, b.first, b.last)
		case err != nil:
			return readError(i, err)
		case log.Index != i:
			return fmt.Errorf("%w: entry %d reads as entry %d", ErrCorrupt, i, log.Index)
		}
		l.cache.append([]*raft.Log{&log})
	}
	return nil
}

// scanLog returns the bounds of the log. It reads the keys without the values, and fails at the first hole.
func scanLog(db *badger.DB) (s bounds, err error) {
	err = db.View(func(txn *badger.Txn) error {
		it := txn.NewIterator(badger.IteratorOptions{Prefix: []byte{entryPrefix}})
		defer it.Close()
		for it.Rewind(); it.Valid(); it.Next() {
			key := it.Item().Key()
			if len(key) != 9 {
				return fmt.Errorf("%w: log key of %d bytes", ErrCorrupt, len(key))
			}
			index := binary.BigEndian.Uint64(key[1:])
			switch {
			case s.first == 0:
				s.first = index
			case index != s.last+1:
				return fmt.Errorf("%w: entry %d follows entry %d", ErrHole, index, s.last)
			}
			s.last = index
		}
		return nil
	})
	return s, err
}
