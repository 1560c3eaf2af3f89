package testcluster

import (
	"errors"
	"io"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/peer"
)

// steadyHeartbeat is the heartbeat timeout of startSteady. A leader outlasts a stall of the process of half as long.
const steadyHeartbeat = 6 * time.Second

// startSteady is like StartWith, for tests in which the leader must not change by itself. To replace a leader that falls
// silent takes steadyHeartbeat.
func startSteady(t *testing.T, nodes int, seed uint64, setUps ...func(*Node)) *Cluster {
	t.Helper()
	c := launch(t, nodes, seed, func(n *Node) {
		if nodes > 1 { // a single node never loses the lead
			n.heartbeat = steadyHeartbeat
		}
		for _, setUp := range setUps {
			setUp(n)
		}
	})
	if nodes > 1 {
		elect(t, c, c.Nodes[rand.New(rand.NewPCG(seed, 0)).IntN(nodes)])
	}
	// If another node has stood at the same time, the loser can remain a candidate until its election times out.
	c.until(60*time.Second, "the election to end", func() bool {
		stands := func(n *Node) bool { return n.Running().Consensus().Role() == kv.RoleCandidate }
		return !slices.ContainsFunc(c.Nodes, stands)
	})
	c.AwaitReady(60 * time.Second)
	return c
}

// elect makes a node of a new cluster stand for election without waiting for its heartbeat timeout.
func elect(t *testing.T, c *Cluster, n *Node) {
	t.Helper()
	c.Await(60*time.Second, "the cluster to form", func() error {
		for _, n := range c.Nodes {
			if r := n.Running(); len(r.Consensus().Configuration()) == 0 || r.Replica().ClusterID() == "" {
				return errors.New(n.ID + " is no member")
			}
		}
		return nil
	})
	out, err := c.Net.Listen("elector", "elector:1")
	must(t, err)
	defer out.Close()
	r := n.Running()
	port := peer.Open(peer.Config{ServerID: "elector", ClusterID: r.Replica().ClusterID, Dial: out.DialContext, Logger: slog.New(slog.DiscardHandler)})
	defer port.Close()
	client := raft.NewNetworkTransport(raftDialer{port.Streams(peer.Raft), peer.Target{Server: r.ServerID(), Addr: n.cfg.RaftAdvertise}}, 1, 20*time.Second, io.Discard)
	defer client.Close()
	for _, n := range c.Nodes {
		if n.Running().Consensus().Term() > 1 {
			return // an election has begun
		}
	}
	stand := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}
	if err := client.TimeoutNow("", "", stand, &raft.TimeoutNowResponse{}); err != nil {
		t.Logf("%s waits for its timeout: %v", n.ID, err)
	}
}
