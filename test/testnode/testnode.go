// Package testnode starts a real single node in the test's process, for the tests of front ends.
package testnode

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
)

// Start starts the node n1 as an empty cluster of one, and waits until it is ready. The node stops when the test ends.
func Start(t testing.TB, change ...func(*config.Config, *node.Options)) *node.Node {
	t.Helper()
	n, err := Open(t.TempDir(), change...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(n.Err(), n.Shutdown(context.Background())); err != nil {
			t.Errorf("stop the node: %v", err)
		}
	})
	return n
}

// Open is like Start for a node that several tests share. The caller must shut the node down.
func Open(dir string, change ...func(*config.Config, *node.Options)) (*node.Node, error) {
	loaded, err := config.Load(config.Sources{})
	if err != nil {
		return nil, err
	}
	const anyPort, soon = "127.0.0.1:0", 2 * time.Millisecond
	cfg := loaded.Config
	cfg.ID, cfg.DataDir, cfg.BootstrapExpect = "n1", dir, 1
	cfg.HTTPAddr, cfg.RaftAddr, cfg.GossipAddr = anyPort, anyPort, anyPort
	cfg.Badger.MemTableBytes = 8 << 20
	opts := node.Options{
		Logger: slog.New(slog.DiscardHandler), Version: "test", HeartbeatTimeout: 20 * time.Millisecond,
		Timing: cluster.Timing{Formation: soon, Reconcile: 20 * time.Millisecond},
	}
	for _, c := range change {
		c(&cfg, &opts)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	n, err := node.Open(ctx, cfg, opts)
	if err != nil {
		return nil, err
	}
	for r := n.Replica(); ; wait.For(ctx, soon) {
		// A linearizable read makes the node notice at once that it has caught up.
		_, err := r.Own().Pins(ctx, kv.ReadOptions{}, &request.Trace{})
		checks, formed := r.Ready(), err == nil && n.FSM().Info().Settings.MaxRevisionKeys != 0 // an upgrade sets it last
		if l, _ := r.Leader(); formed && l.HTTPAddr != "" && !slices.ContainsFunc(checks, func(c kv.Check) bool { return !c.OK }) {
			return n, nil
		}
		if ctx.Err() != nil {
			return nil, errors.Join(fmt.Errorf("the node is not ready after a minute: %+v", checks), n.Shutdown(context.Background()))
		}
	}
}
