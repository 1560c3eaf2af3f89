package consensus

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/settkv/sett/kv"
)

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

// markParts is the precision with which the log is cut at its limit.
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
	if took = m.took; !m.writing.IsZero() {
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

// trailing returns how many of the newest entries, up to entry last, have limit bytes together. longer is false if the
// log has no more than that.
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

// IsMonotonic implements raft.MonotonicLogStore. It returns the answer of the store below. Without this method
// raft would treat the store as not monotonic, and stale entries would remain after the installation of a
// snapshot.
func (m *meteredLogs) IsMonotonic() bool {
	below, ok := m.LogStore.(raft.MonotonicLogStore)
	return ok && below.IsMonotonic()
}

const (
	keeperInterval = time.Second
	// catchUpGrace is how long the log is kept for a follower that has installed a snapshot and takes no more entries.
	catchUpGrace = time.Minute
	// minTrailing is the number of entries that stay after a snapshot however big they are, unless TrailingLogs is less.
	minTrailing = 128
)

// logKeeper records which followers install a snapshot, because they need the log after it.
type logKeeper struct {
	mu       sync.Mutex
	installs map[string]*install // the newest one of each server, by server id
}

// install describes the installation of a snapshot on a follower, and how the follower catches up with the log
// afterwards.
type install struct {
	has        uint64 // the last entry that the follower has, or will have from the snapshot
	startBytes uint64 // meteredLogs.bytes at the start
	size       uint64 // of the snapshot; 0 while it is opened
	running    bool
	moved      time.Time // when the installation ended, or when has grew after that
}

// installing records that the snapshot in is being sent to server id. The caller sets has and size, and must call done at
// the end.
//
// Invariant (log for the installer): from the moment in which a snapshot is opened until the follower has caught up, the
// leader keeps the log after it. Otherwise the follower would need another snapshot at once.
func (c *Consensus) installing(id string, in *install) (done func()) {
	k := &c.keep
	in.startBytes, in.running = c.logs.bytes.Load(), true
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.installs == nil {
		k.installs = make(map[string]*install)
	}
	k.installs[id] = in
	return func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		in.running, in.moved = false, time.Now()
	}
}

// opening is the id that stands for the receiver while raft opens a snapshot. Opening it fixes its content and
// may take long. The follower's own id replaces it when the first byte is sent.
const opening = ""

// opened removes the entry of opening, if no snapshot is being opened.
func (c *Consensus) opened() {
	c.keep.mu.Lock()
	defer c.keep.mu.Unlock()
	if in := c.keep.installs[opening]; in != nil && !in.running {
		delete(c.keep.installs, opening)
	}
}

// keepingSnapshots is the snapshot store that raft uses. It keeps the log while a leader opens a snapshot for a
// follower.
type keepingSnapshots struct {
	raft.SnapshotStore
	c *Consensus
}

// Create implements raft.SnapshotStore. It records that a candidate installs the leader's snapshot (see votes). A local
// snapshot never goes beyond the applied index.
//
//nolint:revive // argument-limit: the signature is raft's
func (s *keepingSnapshots) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration,
	configurationIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	<-s.c.trans.ready
	if s.c.raft.State() == raft.Candidate && index > s.c.raft.AppliedIndex() {
		s.c.staleQuorum.Store(true)
	}
	return s.SnapshotStore.Create(version, index, term, configuration, configurationIndex, trans)
}

// Open implements raft.SnapshotStore.
func (s *keepingSnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	select {
	case <-s.c.trans.ready:
		if s.c.IsLeader() {
			// The content will be at least as new as the newest snapshot.
			defer s.c.installing(opening, &install{has: s.c.SnapshotIndex()})()
		}
	default: // raft restores the state machine during NewRaft
	}
	return s.SnapshotStore.Open(id)
}

// held returns the first entry that must stay for a follower after its snapshot: the last one that it has, because each
// message names the entry before its first. ok is false if no follower needs the log. held forgets the followers that
// have caught up or don't make progress, and those for which more log was kept than a new snapshot would cost.
func (c *Consensus) held() (first uint64, ok bool) {
	k := &c.keep
	release := !c.IsLeader() || c.cfg.DiskFull()
	k.mu.Lock()
	defer k.mu.Unlock()
	if release {
		clear(k.installs)
		return 0, false
	}
	bytes, last := c.logs.bytes.Load(), c.raft.LastIndex()
	stay := min(minTrailing, c.cfg.TrailingLogs) // so many entries stay in any case
	for id, in := range k.installs {
		if match, ok := c.Match(id); ok && match > in.has && !in.running {
			in.has, in.moved = match, time.Now()
		}
		switch kept := bytes - in.startBytes; {
		case in.running && in.size == 0: // it is being opened, which takes as long as reading all data
		case kept > max(maxHeldFactor*c.cfg.SnapshotThresholdBytes, in.size):
			c.log.Warn("a follower takes the log more slowly than it grows, and may need another snapshot", "server", id, "log_bytes", kept)
			delete(k.installs, id)
			continue
		case !in.running && (in.has+stay >= last || time.Since(in.moved) > catchUpGrace):
			delete(k.installs, id)
			continue
		}
		if !ok || in.has < first {
			first, ok = in.has, true
		}
	}
	return first, ok
}

// maxHeldFactor times SnapshotThresholdBytes of log are kept for an installation, however small the snapshot is.
const maxHeldFactor = 4

// DeleteRange implements raft.LogStore. After a snapshot, raft deletes the entries before it except a few. DeleteRange
// keeps those that followers may need.
func (l earlyLogs) DeleteRange(lo, hi uint64) error {
	first, err := l.FirstIndex()
	if err != nil {
		return err
	}
	last, err := l.LastIndex()
	if err != nil {
		return err
	}
	if lo <= first && hi < last { // otherwise entries that conflict with the leader's or with a snapshot must go
		<-l.trans.ready
		c := l.trans.c
		keep := c.cfg.TrailingLogs
		if entries, longer := l.trailing(last); longer {
			keep = min(keep, max(entries, minTrailing))
		}
		hi = min(hi, last-min(last, keep))
		if held, ok := c.held(); ok {
			hi = min(hi, held-1)
		}
		if hi < lo {
			return nil
		}
	}
	return l.meteredLogs.DeleteRange(lo, hi)
}

// runLogKeeper takes a snapshot whenever SnapshotThresholdBytes of log were appended since the last one, and when log that
// was kept for a follower can go.
func (c *Consensus) runLogKeeper() {
	c.logs.measure(c.ctx, c.raft.LastIndex(), c.cfg.TrailingLogs)
	tick := time.NewTicker(keeperInterval)
	defer tick.Stop()
	var taken uint64 // meteredLogs.bytes at the last snapshot
	held := false    // log was kept for a follower since then
	for {
		select {
		case <-tick.C:
		case <-c.ctx.Done():
			return
		}
		_, holds := c.held()
		held = held || holds
		bytes := c.logs.bytes.Load()
		if bytes-taken < c.cfg.SnapshotThresholdBytes && (holds || !held || bytes == taken) {
			continue
		}
		if _, err := c.Snapshot(c.ctx); err != nil {
			if c.ctx.Err() == nil {
				c.log.Warn("can't take a snapshot", "error", err)
			}
			continue
		}
		taken, held = bytes, holds
	}
}

// Snapshot takes a Raft snapshot on this server and returns the index of the newest one. If there is nothing
// new to include, it takes none and returns the same index. If ctx ends first, the snapshot may still be taken.
func (c *Consensus) Snapshot(ctx context.Context) (index uint64, err error) {
	done := make(chan error, 1)
	go func() { done <- c.raft.Snapshot().Error() }() // blocks while raft takes another snapshot
	select {
	case err = <-done:
	case <-ctx.Done():
		return 0, readError(kv.CodeTimeout, context.Cause(ctx), "the snapshot was not taken in time")
	case <-c.stopped:
		return 0, readError(kv.CodeNotReady, errStopping, "this node is shutting down")
	}
	if err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return 0, readError(kv.CodeNotReady, err, "the snapshot could not be taken now; try again")
	}
	return c.SnapshotIndex(), nil
}
