package testcluster

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/faultnet"
	"github.com/settkv/sett/test/procs"
)

// Client is the name of the test itself in the network.
const Client = "client"

// Cluster is a cluster under test.
type Cluster struct {
	Net   *faultnet.Network
	Nodes []*Node

	t    testing.TB
	http *http.Client
	// spareGossip is the gossip address for a node that joins later. It stays reserved until all nodes have stopped.
	spareGossip string
}

// Node is a node of the cluster. Running returns nil while it is stopped.
type Node struct {
	// ID is its id and its name in the network.
	ID string

	cluster   *Cluster
	cfg       config.Config
	log       *logBuffer
	heartbeat time.Duration // Raft's heartbeat timeout
	reconcile time.Duration // see cluster.Timing
	skew      atomic.Int64  // difference of its wall clock from the real time, in nanoseconds

	beforeAppend atomic.Pointer[func()] // if set, it is called before each append to the Raft log

	mu  sync.Mutex
	n   *node.Node
	out *faultnet.Stream // the source of its outgoing connections
}

// network connects one node to a faultnet.
type network struct {
	net *faultnet.Network
	id  string
	out *faultnet.Stream
}

func (w network) Listen(bind string) (net.Listener, error) { return w.net.Listen(w.id, bind) }

func (w network) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	return w.out.DialContext(ctx, network, addr)
}

// Start starts a cluster of n nodes and waits until every node is ready. The cluster stops when the test ends. If the
// test failed, the logs of the nodes are printed.
func Start(t testing.TB, n int, seed uint64) *Cluster {
	t.Helper()
	return StartWith(t, n, seed, func(*Node) {})
}

// StartWith is like Start. It calls setUp for each node before the node starts.
func StartWith(t testing.TB, n int, seed uint64, setUp func(*Node)) *Cluster {
	t.Helper()
	c := launch(t, n, seed, setUp)
	c.AwaitReady(60 * time.Second)
	return c
}

// launch is StartWith without the wait until the nodes are ready.
func launch(t testing.TB, n int, seed uint64, setUp func(*Node)) *Cluster {
	t.Helper()
	c := &Cluster{Net: faultnet.New(seed), t: t}
	out, err := c.Net.Listen(Client, Client+":1")
	check.Must(t, err)
	c.http = &http.Client{Transport: &http.Transport{
		DialContext:         network{net: c.Net, id: Client, out: out}.DialContext,
		MaxIdleConnsPerHost: 64,
	}}
	gossip := procs.Addrs(t, n+1)
	gossip, c.spareGossip = gossip[:n], gossip[n]
	dir := t.TempDir()
	for i := range n {
		id := fmt.Sprintf("n%d", i+1)
		loaded, err := config.Load(config.Sources{})
		check.Must(t, err)
		cfg := loaded.Config
		cfg.ID, cfg.DataDir = id, filepath.Join(dir, id)
		cfg.HTTPAddr, cfg.HTTPAdvertise = id+":80", id+":80"
		cfg.RaftAddr, cfg.RaftAdvertise = id+":70", id+":70"
		cfg.GossipAddr, cfg.GossipAdvertise = gossip[i], gossip[i]
		cfg.Insecure = true // the network is simulated
		cfg.BootstrapExpect, cfg.Join = n, gossip
		cfg.ReplaceAfter = 500 * time.Millisecond
		cfg.SnapshotThreshold, cfg.TrailingLogs, cfg.SnapshotInterval = 200, 100, time.Second
		c.Nodes = append(c.Nodes, &Node{ID: id, cluster: c, cfg: cfg, log: &logBuffer{}, heartbeat: time.Second})
		setUp(c.Nodes[i])
	}
	t.Cleanup(func() {
		c.Net.Heal()
		var wg sync.WaitGroup
		for _, n := range c.Nodes {
			wg.Go(func() {
				if err := n.Stop(); err != nil {
					t.Errorf("stop %s: %v", n.ID, err)
				}
			})
		}
		wg.Wait()
		c.http.CloseIdleConnections()
		if t.Failed() {
			for _, n := range c.Nodes {
				t.Logf("log of %s:\n%s", n.ID, n.log.tail(16<<10))
			}
		}
	})
	for _, n := range c.Nodes {
		if err := n.Start(); err != nil {
			t.Fatalf("start %s: %v", n.ID, err)
		}
	}
	return c
}

// FastElections is a setUp for StartWith that shortens the heartbeat timeout. A busy machine can then depose the leader, so
// use it only in tests that tolerate a change of the leader at any moment.
func FastElections(n *Node) { n.heartbeat = 250 * time.Millisecond }

// Start starts a stopped node with its existing data.
func (n *Node) Start() error { return n.StartWithin(context.Background()) }

// StartWithin does the same as Start for a node whose start may never end. It stops the attempt when ctx ends. Until it
// returns, the node serves only the probes.
func (n *Node) StartWithin(ctx context.Context) error {
	out, err := n.cluster.Net.Listen(n.ID, n.ID+":out")
	if err != nil {
		return err
	}
	probe := min(n.heartbeat, time.Second)
	opts := node.Options{
		Logger: slog.New(slog.NewTextHandler(n.log, nil)), Version: "test",
		Network:   network{net: n.cluster.Net, id: n.ID, out: out},
		WallClock: func() time.Time { return time.Now().Add(time.Duration(n.skew.Load())) },
		Phase: func(phase string, begin bool) {
			if hook := n.beforeAppend.Load(); hook != nil && phase == "append" && begin {
				(*hook)()
			}
		},
		HeartbeatTimeout: n.heartbeat,
		Timing: cluster.Timing{
			Probe: probe, Gossip: 50 * time.Millisecond, JoinMin: 20 * time.Millisecond, JoinMax: 200 * time.Millisecond,
			Formation: 20 * time.Millisecond, Reconcile: cmp.Or(n.reconcile, 100*time.Millisecond),
			Stabilize:  100 * time.Millisecond,
			LiveWithin: 3 * probe, LeaveWithin: 100 * time.Millisecond,
		},
	}
	started, err := node.Open(ctx, n.cfg, opts)
	if err != nil {
		_ = out.Close()
		return err
	}
	n.mu.Lock()
	n.n, n.out = started, out
	n.mu.Unlock()
	return nil
}

// SetClock moves a node's wall clock forwards or backwards by off, relative to the real time.
func (n *Node) SetClock(off time.Duration) { n.skew.Store(int64(off)) }

// SlowLog makes each append to the node's Raft log take longer by d.
func (n *Node) SlowLog(d time.Duration) {
	n.beforeAppend.Store(new(func() { wait.For(context.Background(), d) }))
}

// Running returns the node, or nil while it is stopped.
func (n *Node) Running() *node.Node {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.n
}

// Stop stops the node in order. It does nothing if the node is stopped already.
func (n *Node) Stop() error {
	n.mu.Lock()
	r, out := n.n, n.out
	n.n = nil
	n.mu.Unlock()
	if r == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	return errors.Join(r.Err(), r.Shutdown(ctx), out.Close())
}

// Kill disconnects a node from all others and from the test, and then stops it. So the others receive no message of a
// shutdown and no response that was in flight. The databases are closed in order, because a process can't kill a part of
// itself. Package faulttest kills real processes.
func (n *Node) Kill() error {
	for _, id := range append(n.cluster.others(n.ID), Client) {
		n.cluster.Net.Isolate(n.ID, id)
		n.cluster.Net.Drop(n.ID, id)
		defer n.cluster.Net.Unblock(n.ID, id)
		defer n.cluster.Net.Unblock(id, n.ID)
	}
	return n.Stop()
}

func (c *Cluster) others(id string) []string {
	var ids []string
	for _, n := range c.Nodes {
		if n.ID != id {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// IDs returns the ids of all nodes.
func (c *Cluster) IDs() []string { return c.others("") }

// Leader waits until a running node considers itself the leader, and returns it. In a partition there can be two such nodes.
// Leader returns the one with the highest term.
func (c *Cluster) Leader() (leader *Node) {
	c.t.Helper()
	c.Await(20*time.Second, "a leader", func() error {
		var term uint64
		for _, n := range c.Nodes {
			if r := n.Running(); r != nil && r.Consensus().IsLeader() && r.Consensus().Term() >= term {
				leader, term = n, r.Consensus().Term()
			}
		}
		if leader == nil {
			return errors.New("there is none")
		}
		return nil
	})
	return leader
}

// AwaitReady waits until every node is running and ready.
func (c *Cluster) AwaitReady(limit time.Duration) {
	c.t.Helper()
	c.Await(limit, "all nodes to be ready", func() error {
		for _, n := range c.Nodes {
			r := n.Running()
			if r == nil {
				return fmt.Errorf("%s is down", n.ID)
			}
			for _, part := range r.Replica().Ready() {
				if !part.OK {
					return fmt.Errorf("%s: %s: %s", n.ID, part.Name, part.Detail)
				}
			}
		}
		return nil
	})
}

// Await polls until done returns nil.
func (c *Cluster) Await(limit time.Duration, what string, done func() error) {
	c.t.Helper()
	for end, tick := time.Now().Add(limit), time.Tick(10*time.Millisecond); ; <-tick {
		err := done()
		if err == nil {
			return
		}
		if time.Now().After(end) {
			c.t.Fatalf("waited %v for %s: %v", limit, what, err)
		}
	}
}

// Response is an HTTP response with its whole body.
type Response = blackbox.Response

// Request is an HTTP request to a node.
type Request = blackbox.Request

// Do sends one HTTP request to a node, from the test's place in the network.
func (c *Cluster) Do(ctx context.Context, n *Node, r Request) (Response, error) {
	r.NoRetry = true // the test decides about retries
	return r.Send(ctx, c.http, n.url())
}

func (n *Node) url() string { return "http://" + n.ID + ":80" }

// logBuffer keeps a node's log.
type logBuffer struct {
	mu sync.Mutex
	b  []byte
	// line, if not nil, gets each line before the node goes on.
	line atomic.Pointer[func([]byte)]
}

func (l *logBuffer) Write(p []byte) (int, error) {
	if fn := l.line.Load(); fn != nil {
		(*fn)(p)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	const most = 1 << 20
	l.b = append(l.b, p...)
	if len(l.b) > most {
		l.b = append([]byte(nil), l.b[most/2:]...)
	}
	return len(p), nil
}

func (l *logBuffer) tail(n int) []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	return bytes.Clone(l.b[max(0, len(l.b)-n):])
}
