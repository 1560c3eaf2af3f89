package node

import (
	"context"
	"log/slog"
	"testing"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
)

// A node without an id keeps the stored one, and its free ports may differ at each start. Another node can join it.
func TestNodeWithZeroValuesRestartsAndGrows(t *testing.T) {
	long.Test(t)
	t.Parallel()
	start := func(cfg config.Config) (*Node, *client.Client) {
		cfg.HTTPAddr = "127.0.0.1:0"
		n, err := Open(t.Context(), cfg, Options{Logger: slog.New(slog.DiscardHandler)})
		check.Must(t, err)
		t.Cleanup(func() { check.Must(t, n.Shutdown(context.Background())) })
		check.Must(t, n.WaitReady(t.Context()))
		c, err := client.New(client.Config{Endpoints: []string{n.HTTPAddr()}})
		check.Must(t, err)
		t.Cleanup(func() { c.Close() })
		return n, c
	}
	dir := t.TempDir()
	first, c := start(config.Config{ID: "first", DataDir: dir})
	_, err := c.Put(t.Context(), "k", []byte("v"), client.WriteOptions{})
	check.Must(t, err)
	check.Must(t, first.Shutdown(t.Context()))
	if err := first.WaitReady(t.Context()); err == nil {
		t.Error("a stopped node is ready")
	}

	first, _ = start(config.Config{DataDir: dir})
	_, c = start(config.Config{
		DataDir: t.TempDir(), RaftAddr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0", Join: []string{first.GossipAddr()},
	})
	item, _, err := c.Get(t.Context(), "k", kv.ReadOptions{})
	if err != nil || string(item.Value) != "v" {
		t.Errorf("the second node has %q, %v", item.Value, err)
	}
}
