package consensus

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// raftLogs is the log store that raft uses. It overrides StoreLogs (early.go), GetLog (logmatch.go) and DeleteRange
// (retention.go).
type raftLogs struct {
	*meteredLogs
	trans *transport
}

// meteredLogs knows the size of the newest part of the log. Snapshots and the log kept after them are bounded in
// bytes, but raft only counts entries, which have up to 256 KiB each.
type meteredLogs struct {
	raft.LogStore
	limit int64         // how many bytes of log are kept after a snapshot
	bytes atomic.Uint64 // appended since start

	mu     sync.Mutex
	marks  []mark // by index; markParts of them, or fewer, divide the newest limit bytes
	longer bool   // there are more entries before the first mark

	writes  uint64        // that have ended
	took    time.Duration // all of them together
	writing time.Time     // when the write in progress began; zero if there is none
}

// mark is a position in the log. at is the number of bytes that were appended since start when the entry was appended. It
// is negative for entries that were in the log before.
type mark struct {
	index uint64
	at    int64
}

// markParts is the number of parts into which the marks divide limit. The log is cut at a mark, so it meets its limit
// to within about one part.
const markParts = 64

func newMeteredLogs(under raft.LogStore, limit uint64) *meteredLogs {
	return &meteredLogs{LogStore: under, limit: int64(limit)}
}

// StoreLog implements raft.LogStore.
func (m *meteredLogs) StoreLog(l *raft.Log) error { return m.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore.
func (m *meteredLogs) StoreLogs(logs []*raft.Log) error {
	began := time.Now()
	m.mu.Lock()
	m.writing = began
	m.mu.Unlock()
	err := m.LogStore.StoreLogs(logs)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.writes, m.took, m.writing = m.writes+1, m.took+time.Since(began), time.Time{}
	if err != nil || len(logs) == 0 {
		return err
	}
	n := len(m.marks)
	for n > 0 && m.marks[n-1].index >= logs[0].Index { // these entries were replaced
		n--
	}
	m.marks = m.marks[:n]
	at := int64(m.bytes.Load())
	for _, l := range logs {
		if n := len(m.marks); n == 0 || at-m.marks[n-1].at >= m.limit/markParts {
			m.marks = append(m.marks, mark{l.Index, at})
		}
		at += entryBytes(l)
	}
	m.bytes.Store(uint64(at))
	m.trimLocked()
	return nil
}

// LogWrites returns how many writes of this server's log have ended since its start, and how long all writes took together,
// including one in progress.
func (c *Consensus) LogWrites() (n uint64, took time.Duration) {
	m := c.logs
	m.mu.Lock()
	defer m.mu.Unlock()
	took = m.took
	if !m.writing.IsZero() {
		took += time.Since(m.writing)
	}
	return m.writes, took
}

// trimLocked removes the marks before the newest limit bytes.
func (m *meteredLogs) trimLocked() {
	for at := int64(m.bytes.Load()); len(m.marks) > 1 && at-m.marks[0].at > m.limit; {
		m.marks, m.longer = m.marks[1:], true
	}
}

// measure reads the newest entries that were in the log at start, most of them from the disk.
func (m *meteredLogs) measure(ctx context.Context, last, entries uint64) {
	var found []mark
	var at int64
	for i := last; i > 0 && last-i < entries && -at <= m.limit && ctx.Err() == nil; i-- {
		var l raft.Log
		if m.GetLog(i, &l) != nil { // the log begins here
			break
		}
		at -= entryBytes(&l)
		if n := len(found); n == 0 || found[n-1].at-at >= m.limit/markParts {
			found = append(found, mark{i, at})
		}
	}
	slices.Reverse(found)
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.marks) > 0 {
		found = slices.DeleteFunc(found, func(f mark) bool { return f.index >= m.marks[0].index })
	}
	m.marks, m.longer = append(found, m.marks...), m.longer || -at > m.limit
	m.trimLocked()
}

// trailing returns how many of the newest entries, up to entry last, fit into limit bytes. longer is false if the whole
// log fits.
func (m *meteredLogs) trailing(last uint64) (entries uint64, longer bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.longer {
		return 0, false
	}
	return last - min(last, m.marks[0].index-1), true
}

func entryBytes(l *raft.Log) int64 { return int64(len(l.Data)) + logEntryOverheadBytes }

// logEntryOverheadBytes is the approximate size of an entry without its data.
const logEntryOverheadBytes = 64

// IsMonotonic implements raft.MonotonicLogStore. It asks the store below. Without this method
// raft would treat the store as not monotonic, and stale entries would remain after the installation of a
// snapshot.
func (m *meteredLogs) IsMonotonic() bool {
	below, ok := m.LogStore.(raft.MonotonicLogStore)
	return ok && below.IsMonotonic()
}
