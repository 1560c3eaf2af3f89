package consensus

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func TestHangingDisksCostNoLeader(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		disks := map[string]*disk{}
		tc := newCluster(t, 3, func(id string, cfg *Config) {
			production(id, cfg)
			disks[id] = newDisk(cfg.Logs.(*raft.InmemStore))
			cfg.Logs = disks[id]
		})
		leader := tc.put("first")
		tc.sameEverywhere()
		term := leader.c.Term()
		var holds []*hold
		for _, f := range tc.followers(leader) {
			holds = append(holds, disks[f.id].holdAt(stepReceived))
		}
		written := make(chan error, 1)
		go func() {
			_, _, err := leader.c.Propose(tc.ctx(testPatience), []byte("slow"))
			written <- err
		}()
		for _, h := range holds {
			<-h.reached
		}
		hung := time.Now()
		<-time.After(time.Second) // the disks hang for twice the leader's lease
		for _, f := range tc.followers(leader) {
			if at, _ := leader.c.LastContact(f.id); at.After(hung) {
				t.Errorf("%s counts as in touch while its disk hangs", f.id)
			}
		}
		if _, err := leader.c.ReadIndex(tc.ctx(testPatience)); err != nil {
			t.Errorf("read while the disks hang: %v", err)
		}
		for _, h := range holds {
			close(h.release)
		}
		if err := <-written; err != nil || leader.c.Term() != term || !leader.c.IsLeader() {
			t.Errorf("%v; %s in term %d after %d", err, leader.c.Role(), leader.c.Term(), term)
		}
		tc.sameEverywhere()
	})
}

// TestBusyFollowerConfirmsItsLeaderOnly: while raft's main loop is blocked, a follower responds to the heartbeats
// of its current leader. Heartbeats of a deposed leader wait for raft, which rejects them.
func TestBusyFollowerConfirmsItsLeaderOnly(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc, of, deposed, followers := led(t)
		next, busy := followers[0], followers[1]
		if err := deposed.c.Transfer(tc.ctx(testPatience), next.id); err != nil {
			t.Fatal(err)
		}
		tc.until("the other server follows", func() bool { return busy.c.Leader() == next.id })
		release := park(busy)
		heartbeat := func(from *testNode, term uint64) raft.AppendEntriesResponse {
			id := []byte(from.id)
			var resp raft.AppendEntriesResponse
			if err := from.c.trans.NetworkTransport.AppendEntries(raft.ServerID(busy.id), from.c.trans.target(raft.ServerID(busy.id), raft.ServerAddress(busy.id+":7000")),
				&raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: id, Addr: id}, Term: term}, &resp); err != nil {
				t.Error(err)
			}
			return resp
		}
		refused := make(chan raft.AppendEntriesResponse, 1)
		go func() { refused <- heartbeat(deposed, of.term) }()
		for range 3 { // a wrong response to the deposed leader would come before the last of these
			if resp := heartbeat(next, next.c.Term()); !resp.Success || !fromInbox(&resp) {
				t.Errorf("the leader's heartbeat: %+v", resp)
			}
		}
		release()
		if resp := <-refused; resp.Success {
			t.Errorf("the heartbeat of a deposed leader was confirmed: %+v", resp)
		}
	})
}

// TestLateTransferDeposesNobody: a server gets the request to take over while its raft is blocked. The transfer fails,
// and the leader goes on. The server must not depose it later.
func TestLateTransferDeposesNobody(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc, of, leader, followers := led(t)
		release := park(followers[0])
		if err := leader.c.Transfer(tc.ctx(testPatience), followers[0].id); err == nil {
			t.Fatal("a blocked server took over")
		}
		release()
		tc.until("the server hears the leader again", func() bool {
			at, _ := leader.c.LastContact(followers[0].id)
			return time.Since(at) < leader.c.cfg.HeartbeatTimeout || !leader.c.IsLeader()
		})
		tc.sameEverywhere()
		if term := leader.c.Term(); term != of.term {
			t.Errorf("term %d after %d", term, of.term)
		}
	})
}

// TestCandidateForgetsASilentLeader: a candidate hears from a leader, which then dies. The third server has the longer log,
// and needs the candidate's vote.
func TestCandidateForgetsASilentLeader(t *testing.T) {
	t.Parallel()
	three := voters("a", "b", "c")
	for name, hear := range map[string]func(*testing.T, *testNode){
		"snapshot": func(t *testing.T, n *testNode) { installAt(t, n, 2, 2, three) },
		"heartbeat after TimeoutNow": func(_ *testing.T, n *testNode) {
			tell(n, &raft.TimeoutNowRequest{RPCHeader: headerOf("a")}, nil)
			tell(n, &raft.AppendEntriesRequest{RPCHeader: headerOf("a"), Term: 2}, nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simulate(t, func(t *testing.T) {
				tc := newEmptyCluster(t, nil)
				log := []*raft.Log{
					{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: three}, {Index: 2, Term: 2, Type: raft.LogNoop}, {Index: 3, Term: 2, Type: raft.LogNoop},
				}
				n := tc.resume("c", raft.NewInmemSnapshotStore(), 2, log[:1])
				tc.until("the server is a candidate", func() bool { return n.c.raft.State() == raft.Candidate })
				hear(t, n)
				tc.until("the third server leads", tc.resume("b", raft.NewInmemSnapshotStore(), 2, log).c.IsLeader)
			})
		})
	}
}
