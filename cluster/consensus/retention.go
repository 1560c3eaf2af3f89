package consensus

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

const (
	keeperInterval = time.Second
	// catchUpGrace is how long the log is kept for a follower that has installed a snapshot and takes no more entries.
	catchUpGrace = time.Minute
	// minTrailing is the number of entries that stay after a snapshot however big they are, unless TrailingLogs is less.
	minTrailing = 128
	// maxReplayBytes is the size of a log from which a snapshot fills a new server faster. Such a log loses its first
	// entry, so that raft sends the snapshot.
	maxReplayBytes = 8 << 20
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
	if s.c.trans.isLeader() {
		// The content will be at least as new as the newest snapshot.
		defer s.c.installing(opening, &install{has: s.c.SnapshotIndex()})()
	}
	return s.SnapshotStore.Open(id)
}

// held returns the first log entry that must be kept for the followers that install a snapshot or catch up after one.
// That is the last entry that such a follower has, because each AppendEntries names the entry before its first. ok is
// false if no follower needs the log.
//
// held stops tracking a follower once it has caught up or stopped making progress, or once the log kept for it costs
// more than a new snapshot would.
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

// maxHeldFactor sets a floor: however small a snapshot is, up to maxHeldFactor times SnapshotThresholdBytes of log may
// be kept for its installation.
const maxHeldFactor = 4

// DeleteRange implements raft.LogStore. After a snapshot, raft deletes the entries before it except a few. DeleteRange
// keeps those that followers may need.
func (l raftLogs) DeleteRange(lo, hi uint64) error {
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
		if l.bytes.Load() >= maxReplayBytes {
			hi = max(hi, 1)
		}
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
	var taken uint64 // meteredLogs.bytes at the last snapshot
	held := false    // log was kept for a follower since then
	for wait.For(c.ctx, wait.UntilTick(keeperInterval)) {
		_, holds := c.held()
		held = held || holds
		bytes, due := c.logs.bytes.Load(), c.cfg.SnapshotThresholdBytes
		if first, _ := c.logs.FirstIndex(); first == 1 { // an error only delays the snapshot
			due = min(due, maxReplayBytes)
		}
		if bytes-taken < due && (holds || !held || bytes == taken) {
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
