package testcluster

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/settkv/sett/cluster/peer"
	"github.com/settkv/sett/test/faultnet"
	"github.com/settkv/sett/test/long"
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

// crowd opens client connections to a node until the node rejects one. It holds them until stop is called.
func crowd(t *testing.T, clients *faultnet.Stream, n *Node) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	rejected := make(chan struct{})
	var once sync.Once
	var wg sync.WaitGroup
	hold := func() {
		conn, err := clients.DialContext(ctx, "", n.ID+":80")
		if err != nil {
			return
		}
		defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
		defer func() { _ = conn.Close() }()
		_, _ = io.WriteString(conn, "GET /v1/watch HTTP/1.1\r\nHost: x\r\n\r\n")
		r := bufio.NewReader(conn)
		if status, _ := r.ReadString('\n'); strings.Contains(status, " 429 ") {
			once.Do(func() { close(rejected) })
		}
		_, _ = io.Copy(io.Discard, r)
	}
	for range n.cfg.MaxConnections + 20 {
		wg.Go(func() {
			again := time.NewTicker(100 * time.Millisecond) // clients retry, too
			defer again.Stop()
			for ctx.Err() == nil {
				hold()
				<-again.C
			}
		})
	}
	stop = func() {
		cancel()
		wg.Wait()
	}
	select {
	case <-rejected:
	case <-time.After(30 * time.Second):
		stop()
		t.Fatalf("%s accepts any number of connections", n.ID)
	}
	return stop
}

// The HTTP ports of all followers are filled with client connections. Then the connections between the nodes break once,
// and later the leader is lost. The cluster must work as if there were no clients.
func TestClientsCannotDisconnectNodes(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := startSteady(t, 3, seedOf(t), func(n *Node) { n.cfg.MaxConnections = 50 })
	leader := c.Leader()
	put(t, c, leader, "a", "1")
	clients, err := c.Net.Listen(Client, Client+":crowd")
	must(t, err)
	defer clients.Close()
	c.http.CloseIdleConnections()
	for _, n := range c.except(leader) {
		defer crowd(t, clients, n)()
	}

	ids := c.IDs()
	for i, a := range ids {
		for _, b := range ids[:i] {
			c.Net.Drop(a, b)
		}
	}
	// The leader asks the others for their disk space every two seconds, and acts on the second response.
	often := time.NewTicker(100 * time.Millisecond)
	defer often.Stop()
	for end := time.Now().Add(5 * time.Second); time.Now().Before(end); <-often.C {
		_, err := c.try(within(t, 20*time.Second), leader, Request{Method: http.MethodPut, Path: "/v1/kv/b", Body: "2"})
		must(t, err)
	}

	c.Net.Isolate(leader.ID, append(ids, Client)...)
	began := time.Now()
	c.until(60*time.Second, "a new leader to be ready", func() bool {
		return slices.ContainsFunc(c.except(leader), leadsReady)
	})
	t.Logf("a new leader was ready after %v", time.Since(began).Round(time.Millisecond))
}
