package consensus

import (
	"io"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/settkv/sett/test/long"
)

// TestReturningFollowerCatchesUpAtOnce: the longer a server was down, the longer raft would wait before it
// replicates to it again.
func TestReturningFollowerCatchesUpAtOnce(t *testing.T) {
	long.Test(t)
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc := newCluster(t, 3, production)
		leader := tc.put("first")
		f := tc.followers(leader)[0]
		tc.stop(f)
		tc.put("missed")
		<-time.After(3 * time.Second) // raft has just begun to wait for 2.5 s
		f.fsm = newTestFSM()
		tc.open(f)
		tc.until("the leader hears of it", func() bool {
			at, ok := leader.c.LastContact(f.id)
			return ok && time.Since(at) < time.Second
		})
		began := time.Now()
		index := leader.c.CommitIndex()
		tc.until("it has the log", func() bool { return f.c.LastIndex() >= index })
		if took := time.Since(began); took > time.Second {
			t.Errorf("the follower got the log %v after it had responded", took)
		}
	})
}

// TestReturningServerMayHaveANewerTerm: a server was asked to take over the leadership, and lost its network at that
// moment. It comes back with a newer term and rejects the leader's heartbeats.
func TestReturningServerMayHaveANewerTerm(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc := newCluster(t, 3, production)
		leader := tc.put("first")
		term, f := leader.c.Term(), tc.followers(leader)[0]
		tc.net.Isolate(f.id, tc.ids()...)
		for _, n := range tc.nodes {
			tc.net.Drop(f.id, n.id)
		}
		tc.put("missed")
		f.c.trans.inbox.toRaft <- raft.RPC{
			Command:  &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}},
			RespChan: make(chan raft.RPCResponse, 1),
		}
		tc.until("it stands for election", func() bool { return f.c.Term() > term })
		<-time.After(leader.c.cfg.RPCTimeout) // the message with the missed entry has failed
		tc.net.Heal()
		tc.until("it has the log", func() bool { return f.c.LastIndex() >= leader.c.CommitIndex() })
	})
}

// countedSnapshots counts how often a snapshot is opened. If gate is set, the bytes wait until it is closed.
type countedSnapshots struct {
	raft.SnapshotStore
	opened atomic.Int32
	gate   chan struct{}
}

func (s *countedSnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.opened.Add(1)
	meta, r, err := s.SnapshotStore.Open(id)
	if err == nil && s.gate != nil {
		r = &slowReader{ReadCloser: r, gate: s.gate}
	}
	return meta, r, err
}

// TestNoSnapshotIsOpenedForASilentServer: to open a snapshot, the leader reads all its data. It must not do that
// again and again for a server that is down, or that has died while it installed one.
func TestNoSnapshotIsOpenedForASilentServer(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		stores := map[string]*countedSnapshots{}
		tc := newCluster(t, 3, func(id string, cfg *Config) {
			production(id, cfg)
			stores[id] = &countedSnapshots{SnapshotStore: cfg.Snapshots}
			cfg.Snapshots, cfg.TrailingLogs = stores[id], 1
		})
		leader := tc.put("first")
		f := tc.followers(leader)[0]
		tc.stop(f)
		for range 5 {
			tc.put("missed")
		}
		if _, err := leader.c.Snapshot(tc.ctx(testPatience)); err != nil {
			t.Fatal(err)
		}
		opened := &stores[leader.id].opened
		<-time.After(time.Second)
		if n := opened.Load(); n != 0 {
			t.Errorf("the snapshot was opened %d times for a server that is down", n)
		}
		gate := make(chan struct{})
		stores[leader.id].gate = gate
		f.fsm = newTestFSM()
		tc.open(f)
		tc.until("the follower installs", func() bool { return opened.Load() > 0 })
		tc.stop(f)
		close(gate)
		<-time.After(time.Second)
		if n := opened.Load(); n != 1 {
			t.Errorf("the snapshot was opened %d times for a server that has died", n)
		}
		f.fsm, f.snaps = newTestFSM(), raft.NewInmemSnapshotStore() // which would keep the part that has arrived
		tc.open(f)
		tc.sameEverywhere()
		if n := opened.Load(); n != 2 {
			t.Errorf("the snapshot was opened %d times for two installations", n)
		}
	})
}
