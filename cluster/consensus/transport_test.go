package consensus

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"
)

// TestFollowerCommitsOnlyMatchedEntries: a follower shares two entries with the leader, and has a third that was never
// committed. The leader has committed another third entry. No message that ends before it may commit the follower's.
func TestFollowerCommitsOnlyMatchedEntries(t *testing.T) {
	t.Parallel()
	entry := func(index, term uint64, size int) *raft.Log {
		return &raft.Log{Index: index, Term: term, Data: testEnvelope{}.Batch([][]byte{make([]byte, size)})}
	}
	first, second := entry(1, 1, 1), entry(2, 1, 1)
	for name, message := range map[string]raft.AppendEntriesRequest{
		"heartbeat":       {},
		"no entries":      {PrevLogEntry: 2, PrevLogTerm: 1, LeaderCommitIndex: 3},
		"known entries":   {Entries: []*raft.Log{first, second}, LeaderCommitIndex: 3},
		"trimmed entries": {PrevLogEntry: 1, PrevLogTerm: 1, Entries: []*raft.Log{second, entry(3, 2, maxBodyBytes)}, LeaderCommitIndex: 3},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simulate(t, func(t *testing.T) {
				tc := newCluster(t, 1, func(_ string, cfg *Config) { cfg.RPCTimeout = testPatience })
				leader := tc.put("a")
				follower := tc.start("f") // not in the configuration, so only the test sends messages to it
				header := headerOf(leader.id)
				var resp raft.AppendEntriesResponse
				earlier := raft.AppendEntriesRequest{RPCHeader: header, Term: 1, Entries: []*raft.Log{first, second, entry(3, 1, 1)}}
				if err := leader.c.trans.append("f", "f:7000", &earlier, &resp); err != nil || !resp.Success {
					t.Fatalf("the message of the earlier term: %+v, %v", resp, err)
				}

				message.RPCHeader, message.Term = header, leader.c.Term()
				leader.c.acks.record("f", ack{term: message.Term, match: 2, matchTerm: 1})
				tc.until("the follower's raft has responded", func() bool {
					return leader.c.trans.AppendEntries("f", "f:7000", &message, &resp) == nil && resp.Success && !fromInbox(&resp)
				})
				if got := follower.c.CommitIndex(); got != 2 {
					t.Errorf("the follower's commit index is %d, want 2", got)
				}
			})
		})
	}
}

func TestServerWithoutAVoteAsksForNone(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc := newEmptyCluster(t, nil)
		tc.start("b")
		demoted := raft.DecodeConfiguration(voters("a", "b", "c"))
		demoted.Servers[2].Suffrage = raft.Nonvoter
		n := tc.resume("c", raft.NewInmemSnapshotStore(), 2, []*raft.Log{{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(demoted)}})
		var resp raft.RequestVoteResponse
		if err := n.c.trans.RequestVote("b", "b:7000", &raft.RequestVoteRequest{RPCHeader: headerOf("c"), Term: 3}, &resp); !errors.Is(err, errNoVote) {
			t.Errorf("the request was sent; granted: %v, %v", resp.Granted, err)
		}
	})
}
