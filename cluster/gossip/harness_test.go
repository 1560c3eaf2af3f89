package gossip

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/settkv/sett/cluster/peer"
	"github.com/settkv/sett/internal/logging"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/test/faultnet"
)

type testNode struct {
	*Gossip
	net     *faultnet.Network
	logPath string
}

// startNode starts the gossip of a node that accepts all others; change may edit its configuration.
func startNode(t *testing.T, name string, change func(*Config)) *testNode {
	t.Helper()
	n := &testNode{net: faultnet.New(1), logPath: filepath.Join(t.TempDir(), "log")}
	out, err := os.Create(n.logPath)
	if err != nil {
		t.Fatal(err)
	}
	own, logger := Meta{Name: name, RaftAddr: name + ".raft:1"}, slog.New(slog.NewTextHandler(out, nil))
	l, err := n.net.Listen(name, own.RaftAddr)
	if err != nil {
		t.Fatal(err)
	}
	node := Node{
		ServerID: name, ClusterName: "test", GossipAddr: "127.0.0.1:0", Logger: logger,
		Port: peer.Open(peer.Config{
			ServerID: name, ClusterID: func() string { return "" }, Addr: own.RaftAddr, Listener: l, Dial: l.DialContext,
			Logger: logger,
		}),
		Timing: Timing{
			Probe: time.Hour, Gossip: 20 * time.Millisecond, PushPull: 300 * time.Millisecond, Call: 5 * time.Second,
			JoinMin: 20 * time.Millisecond, JoinMax: 200 * time.Millisecond, LeaveWithin: 300 * time.Millisecond,
		},
	}
	cfg := Config{
		Node: node, Warnings: &logging.Limiter{Every: time.Second},
		Meta: func() Meta { return own }, WhyForeign: func(Meta) string { return "" },
		Found: func() {}, Stored: func() []string { return nil }, Complete: func() bool { return false },
	}
	change(&cfg)
	n.Gossip = New(cfg)
	if err := n.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	wg.Go(func() { n.Run(t.Context()) })
	t.Cleanup(func() {
		err := errors.Join(n.Close(), cfg.Port.Close())
		wg.Wait()
		if err := errors.Join(err, out.Close()); err != nil {
			t.Error(err)
		}
	})
	return n
}

// logged returns the node's log.
func (n *testNode) logged() string {
	text, _ := os.ReadFile(n.logPath) // the test then misses its line
	return string(text)
}

// awaitLog waits until the node has logged a text.
func (n *testNode) awaitLog(t *testing.T, text string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for !strings.Contains(n.logged(), text) {
		if !wait.For(ctx, 10*time.Millisecond) {
			t.Fatalf("%s has not logged %q:\n%s", n.cfg.ServerID, text, n.logged())
		}
	}
}
