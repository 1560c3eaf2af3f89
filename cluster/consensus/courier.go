package consensus

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/settkv/sett/internal/wait"
)

// commitDelay is how long the leader waits before it sends a commit index that it has not announced. If more entries
// follow within that time, they carry the index and save the message.
const commitDelay = time.Millisecond

// courier sends one server extra heartbeats, to confirm a read, and notices of the commit index. raft itself can send
// heartbeats only to all servers at once, or at a fixed interval, which would also load an idle cluster.
//
// A courier sends each message once. If it is lost, raft's next heartbeat has the same effect.
type courier struct {
	now   chan struct{} // holds a token while a heartbeat is due
	tell  chan struct{} // holds a token while the server should learn the commit index
	later *time.Timer   // fires commitDelay after the server has acknowledged its newest entries

	told    atomic.Uint64 // the highest commit index in a message to the server
	awaited atomic.Uint64 // the highest index for which a reader on the server has waited

	pipe pipe // for the server's entries
}

// courier returns the courier of server id. It runs until Shutdown.
func (t *transport) courier(id raft.ServerID) *courier {
	t.mu.Lock()
	defer t.mu.Unlock()
	k := t.couriers[id]
	if k == nil {
		k = &courier{now: make(chan struct{}, 1), tell: make(chan struct{}, 1), later: time.NewTimer(commitDelay)}
		t.couriers[id] = k
		t.c.goRun(func() { t.runCourier(id, k) })
	}
	return k
}

func (t *transport) runCourier(id raft.ServerID, k *courier) {
	for {
		select {
		case <-k.now:
			t.sendHeartbeat(id)
		case <-k.tell:
			t.sendCommit(id, k)
		case <-k.later.C:
			t.sendCommit(id, k)
		case <-t.c.ctx.Done():
			return
		}
	}
}

func (t *transport) sendHeartbeat(id raft.ServerID) {
	if s, ok := t.c.server(id); ok {
		args := &raft.AppendEntriesRequest{RPCHeader: t.header(), Term: t.c.raft.CurrentTerm()}
		_ = t.AppendEntries(id, s.Address, args, new(raft.AppendEntriesResponse)) // raft's own heartbeats report errors
	}
}

// sendCommit tells server id a commit index that is new to it: in a notice, or else in a heartbeat.
func (t *transport) sendCommit(id raft.ServerID, k *courier) {
	t.notify(k)
	if t.commitIsDue(id, k) {
		t.sendHeartbeat(id)
	}
}

// commitIsDue reports whether server id has entries that are committed but were not announced to it as committed. If
// the server also has uncommitted entries, commitIsDue restarts the timer to check again.
func (t *transport) commitIsDue(id raft.ServerID, k *courier) bool {
	a, ok := t.c.acks.get(string(id), t.c.raft.CurrentTerm())
	if !ok || !t.c.IsLeader() {
		return false
	}
	commit := t.c.raft.CommitIndex()
	if a.match > commit {
		k.later.Reset(commitDelay)
	}
	return min(a.match, commit) > k.told.Load()
}

// delivered notes that the server has acknowledged entries.
func (k *courier) delivered() {
	if k.awaited.Load() > k.told.Load() {
		wait.Signal(k.tell)
	}
	k.later.Reset(commitDelay)
}

// Announce tells server id that the log is committed up to index, as soon as it has the entries, because a reader or a watcher
// there waits for them. If id is "", it tells all servers. It sends nothing to a server that has been told, and does not block.
func (c *Consensus) Announce(id string, index uint64) {
	for _, s := range c.servers() {
		if string(s.ID) == c.cfg.ServerID || id != "" && string(s.ID) != id {
			continue
		}
		if k := c.trans.courier(s.ID); index > k.told.Load() {
			raise(&k.awaited, index) // if the entries are not on their way yet, delivered tells the server
			wait.Signal(k.tell)
		}
	}
}

// Probe sends a heartbeat to every other server at once, so that LastContact soon shows which ones respond. It does not block.
func (c *Consensus) Probe() {
	for _, s := range c.servers() {
		if string(s.ID) != c.cfg.ServerID && c.IsLeader() {
			wait.Signal(c.trans.courier(s.ID).now)
		}
	}
}

// raise sets v to n, unless it is higher.
func raise(v *atomic.Uint64, n uint64) {
	for old := v.Load(); old < n && !v.CompareAndSwap(old, n); {
		old = v.Load()
	}
}
