package badgerhook

import (
	"slices"

	"github.com/dgraph-io/badger/v2/skl"
)

// FlushTask is a full memtable that waits to be written. It mirrors Badger's flushTask.
type FlushTask struct {
	Memtable *skl.Skiplist
	Head     ValuePointer // the last entry of the value log that is in Memtable
	_        [][]byte
}

// Memtables appends the memtables to the empty dst, newest first. The caller must call DecrRef of each.
func (h *DB) Memtables(dst []*skl.Skiplist) []*skl.Skiplist {
	h.db.RLock()
	defer h.db.RUnlock()
	dst = append(dst, *h.memtable)
	for _, m := range slices.Backward(*h.full) {
		dst = append(dst, m)
	}
	for _, m := range dst {
		m.IncrRef()
	}
	return dst
}

// Memtable returns the memtable that takes the writes. No write may be in progress.
func (h *DB) Memtable() *skl.Skiplist { return *h.memtable }

// Flushes counts the memtables that were handed to the flush, and those of them that are in tables.
func (h *DB) Flushes() (begun, done uint64) {
	h.db.RLock()
	defer h.db.RUnlock()
	return h.flushed + uint64(len(*h.full)), h.flushed
}

// NewMemtable allocates a memtable for Rotate.
func (h *DB) NewMemtable() *skl.Skiplist { return skl.NewSkiplist(arenaSize(*h.options)) }

// Rotate hands the memtable to the flush and replaces it by next. It calls rotated while reads and the end of that
// flush still wait. It returns false and does nothing if too many memtables wait for their flush. No write may be in
// progress. A read-only database keeps all its memtables.
func (h *DB) Rotate(next *skl.Skiplist, rotated func()) bool {
	h.db.Lock()
	defer h.db.Unlock()
	if !h.options.ReadOnly {
		select {
		case *h.flushes <- FlushTask{Memtable: *h.memtable, Head: *h.head}:
		default:
			return false
		}
	}
	*h.full, *h.memtable = append(*h.full, *h.memtable), next
	rotated()
	return true
}

// TakeOverFlushes makes Badger pass its full memtables to write, one after the other, in a new goroutine. After each,
// it frees the memtable and calls written. No write may be in progress during the call.
//
// If write returns an error, no further memtable is written, and badger.DB.Close never returns. So the next start
// doesn't take the files for those of a clean close.
func (h *DB) TakeOverFlushes(write func(FlushTask) error, written func()) {
	// Badger's own goroutine stays at the former channel, and Close waits for it.
	former, tasks := *h.flushes, make(chan FlushTask, cap(*h.flushes))
	for range cap(former) + 2 { // waits for Badger's earlier flushes; it skips empty tasks
		former <- FlushTask{}
	}
	*h.flushes = tasks
	go func() {
		for task := range tasks {
			if write(task) != nil {
				return
			}
			h.db.Lock()
			*h.full = (*h.full)[1:]
			h.flushed++
			h.db.Unlock()
			task.Memtable.DecrRef()
			written()
		}
		close(former)
	}()
}

// StoreHead adds HeadKey to the memtable of task, so that its table says where a replay begins.
func (h *DB) StoreHead(task FlushTask) error { return pushHead(h.db, task) }
