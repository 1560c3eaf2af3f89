package consensus

import (
	"bytes"
	"errors"
	"io"
	"net"
	"testing"
	"testing/iotest"
	"time"

	"github.com/hashicorp/raft"
)

// TestFollowerThatHasTheEntriesGetsNoSnapshot: raft asks for a snapshot after responses were lost. A follower whose log
// continues the snapshot would refuse it.
func TestFollowerThatHasTheEntriesGetsNoSnapshot(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc, of, leader, followers := led(t)
		var resp raft.InstallSnapshotResponse
		id := raft.ServerID(followers[0].id)
		err := leader.c.trans.InstallSnapshot(id, raft.ServerAddress(id+":7000"), &raft.InstallSnapshotRequest{
			RPCHeader: headerOf(leader.id), SnapshotVersion: raft.SnapshotVersionMax, Term: of.term,
			LastLogIndex: leader.c.LastIndex() - 1, LastLogTerm: of.term, Size: 1, Configuration: voters("n0", "n1", "n2"),
		}, &resp, iotest.ErrReader(errors.New("the snapshot was read")))
		if err != nil || !resp.Success || resp.Term != of.term {
			t.Fatalf("response %+v: %v", resp, err)
		}
		tc.sameEverywhere()
	})
}

// TestFollowerGivesUpTheSnapshotOfASilentServer: the sender freezes in the middle of a snapshot. The other two voters
// must elect a leader long before snapshotStall.
func TestFollowerGivesUpTheSnapshotOfASilentServer(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc := newEmptyCluster(t, nil)
		log := []*raft.Log{{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: voters("a", "b", "c")}}
		sender := tc.mute("a")
		receiver := tc.resume("c", raft.NewInmemSnapshotStore(), 1, log)
		rest, frozen := io.Pipe()
		defer func() { _ = frozen.Close() }()
		go func() {
			_ = sender.NetworkTransport.InstallSnapshot("c", sender.target("c", "c:7000"), &raft.InstallSnapshotRequest{
				RPCHeader: headerOf("a"), SnapshotVersion: raft.SnapshotVersionMax, Term: 2, LastLogIndex: 1, LastLogTerm: 1,
				Size: 1 << 30, Configuration: log[0].Data, ConfigurationIndex: 1,
			}, new(raft.InstallSnapshotResponse), io.MultiReader(bytes.NewReader(make([]byte, 1<<20)), rest))
		}()
		tc.until("the installation begins", func() bool { return receiver.c.Term() == 2 })
		tc.resume("b", raft.NewInmemSnapshotStore(), 2, log)
		tc.put("committed by both")
	})
}

// mute returns the transport of a server that sends nothing by itself, and that the others can't reach.
func (tc *testCluster) mute(id string) *transport {
	n := &testNode{id: id, fsm: newTestFSM(), inmem: raft.NewInmemStore(), snaps: raft.NewInmemSnapshotStore()}
	n.logs = n.inmem
	tc.nodes = append(tc.nodes, n)
	tc.openAt(n, id+":1")
	return n.c.trans
}

// TestLeaderEndsATransferThatTheFollowerHasLost: a snapshot's connection stays open, but raft on the follower installs nothing.
func TestLeaderEndsATransferThatTheFollowerHasLost(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc := newCluster(t, 3, func(id string, cfg *Config) {
			production(id, cfg)
			cfg.RPCTimeout = time.Second
		})
		leader := tc.put("first")
		tc.neverTimeOut()
		id := tc.followers(leader)[0].id
		conn, err := leader.c.stream.Dial(leader.c.trans.target(raft.ServerID(id), raft.ServerAddress(id+":7000")), testPatience)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := conn.Write([]byte{rpcInstallSnapshot}); err != nil {
			t.Fatal(err)
		}
		ctx := tc.ctx(testPatience)
		leader.c.trans.endLostInstall(ctx, id, leader.c.Term())
		if ctx.Err() != nil {
			t.Fatal("the leader still waits for the follower")
		}
		if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, net.ErrClosed) {
			t.Errorf("a read from the connection: %v", err)
		}
	})
}

// TestSnapshotForTheQuorumIsNotPaced: no client is served until the follower has the snapshot.
func TestSnapshotForTheQuorumIsNotPaced(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc := newCluster(t, 3, func(id string, cfg *Config) {
			production(id, cfg)
			cfg.InstallRate = 1
		})
		leader := tc.put("first")
		tc.neverTimeOut()
		followers := tc.followers(leader)
		to := raft.ServerID(followers[0].id)
		tc.until("the other two are a quorum", func() bool { return !leader.c.needs(to) })
		tc.stop(followers[1])
		sent := make(chan error, 1)
		go func() {
			_, err := io.Copy(io.Discard, leader.c.pace(bytes.NewReader(make([]byte, 1<<20)), to, leader.c.logs.bytes.Load()))
			sent <- err
		}()
		tc.until("the snapshot is sent", func() bool { return len(sent) > 0 })
		if err := <-sent; err != nil {
			t.Error(err)
		}
	})
}
