package testcluster

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"net"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/settkv/sett/peer"
)

// raftDialer lets a Raft client connect to one server in the way of a node.
type raftDialer struct {
	*peer.Streams
	to peer.Target
}

func (d raftDialer) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) {
	return d.Streams.Dial(context.Background(), d.to)
}

// A Raft client knows the ids of the cluster and of the leader, and claims a higher term. Only the secret keeps it out.
func TestRaftClientNeedsTheSecret(t *testing.T) {
	t.Parallel()
	const term = 1000
	secret := func(b byte) [][]byte { return [][]byte{bytes.Repeat([]byte{b}, peer.MinSecretBytes)} }
	c := StartWith(t, 1, seedOf(t), func(n *Node) { n.cfg.ClusterSecrets = secret('1') })
	victim := c.Leader().Running()
	out, err := c.Net.Listen("outsider", "outsider:1")
	must(t, err)
	deposes := func(secrets [][]byte) bool {
		trust, err := peer.Trust(secrets)
		must(t, err)
		if trust != nil {
			trust.InsecureSkipVerify = true // the victim must reject the connection
		}
		port := peer.Open(peer.Config{
			ServerID: "outsider", ClusterID: victim.Replica().ClusterID, Dial: out.DialContext, TLS: trust, Logger: slog.New(slog.DiscardHandler),
		})
		defer port.Close()
		client := raft.NewNetworkTransport(raftDialer{port.Streams(peer.Raft), peer.Target{Server: victim.ServerID(), Addr: "n1:70"}}, 1, 10*time.Second, io.Discard)
		defer client.Close()
		header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("outsider"), Addr: []byte("outsider:1")}
		t.Log(client.AppendEntries("", "", &raft.AppendEntriesRequest{RPCHeader: header, Term: term}, &raft.AppendEntriesResponse{}))
		return victim.Consensus().Term() >= term
	}
	if deposes(nil) || deposes(secret('2')) {
		t.Error("a client without the secret has deposed the leader")
	}
	if !deposes(secret('1')) {
		t.Error("the client fails with the secret too, so this test shows nothing")
	}
}
