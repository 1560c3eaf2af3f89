package testcluster

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/settkv/sett/internal/testing/long"
	"github.com/settkv/sett/kv"
)

// Parts of a node's disk are removed while the node is stopped. The node must find the loss, never vote again under its
// old identity, and come back by itself with all data.
func TestLostDataComesBackAsNewServer(t *testing.T) {
	t.Parallel()
	for i, c := range []struct {
		name     string
		snapshot bool // taken just before the loss
		lose     func(dir string) error
	}{
		{"everything", false, os.RemoveAll},
		{"all but the identity", false, func(dir string) error {
			return errors.Join(os.RemoveAll(filepath.Join(dir, "raft")), os.RemoveAll(filepath.Join(dir, "state")), os.Remove(filepath.Join(dir, "cluster.json")))
		}},
		{"the log", false, func(dir string) error { return os.RemoveAll(filepath.Join(dir, "raft")) }},
		{"the entries", false, func(dir string) error { return os.RemoveAll(filepath.Join(dir, "raft", "log")) }},
		{"the entries, all of them in a snapshot", true, func(dir string) error { return os.RemoveAll(filepath.Join(dir, "raft", "log")) }},
		{"the pointer", false, func(dir string) error { return os.Remove(filepath.Join(dir, "state", "CURRENT")) }},
		{"the cluster's name", true, func(dir string) error {
			return os.WriteFile(filepath.Join(dir, "cluster.json"), []byte("{}"), 0o600)
		}},
		{"cluster.json", true, func(dir string) error { return os.Remove(filepath.Join(dir, "cluster.json")) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			if i > 2 {
				long.Test(t)
			}
			t.Parallel()
			cl := Start(t, 3, 1)
			putMany(t, cl, 300, cl.Nodes...)
			victim := cl.Nodes[2]
			old := victim.Running().ServerID()
			if c.snapshot {
				takeSnapshot(t, cl, victim, 300)
			}
			must(t, victim.Stop())
			must(t, c.lose(victim.cfg.DataDir))
			put(t, cl, cl.Nodes[0], "while-away", "v")
			must(t, victim.Start())
			cl.AwaitReady(60 * time.Second)
			if victim.Running().ServerID() == old {
				t.Fatalf("%s lost %s and kept its identity %s", victim.ID, c.name, old)
			}
			put(t, cl, victim, "after", "v")
			sameContent(t, cl)
			ids := map[string]bool{}
			for _, s := range cl.Nodes[0].Running().Consensus().Configuration() {
				ids[s.ID] = true
			}
			if ids[old] || len(ids) != 3 {
				t.Fatalf("the configuration is %v, but the lost server was %s", ids, old)
			}
		})
	}
}

// takeSnapshot makes a node take a Raft snapshot that covers the entry least.
func takeSnapshot(t *testing.T, c *Cluster, n *Node, least uint64) {
	t.Helper()
	c.Await(30*time.Second, "a snapshot on "+n.ID, func() error {
		err := c.attempt(n, Request{Method: http.MethodPost, Path: "/v1/snapshot"}, http.StatusOK)
		if got := n.Running().Consensus().SnapshotIndex(); err == nil && got < least {
			err = fmt.Errorf("it is at %d", got)
		}
		return err
	})
}

// Data in the format of a newer version is rejected and stays unchanged.
func TestNewerFormatIsNotCorruption(t *testing.T) {
	t.Parallel()
	c := Start(t, 1, 1)
	n := c.Nodes[0]
	put(t, c, n, "k", "v")
	must(t, n.Stop())
	path := filepath.Join(n.cfg.DataDir, "cluster.json")
	b, err := os.ReadFile(path)
	must(t, err)
	newer := bytes.Replace(b, []byte(`"version":1`), []byte(`"version":2`), 1)
	must(t, os.WriteFile(path, newer, 0o600))
	if err := n.Start(); !errors.Is(err, kv.ErrUnknownVersion) {
		t.Fatalf("started on a newer format: %v", err)
	}
	wantMovedAside(t, n, 0)
	must(t, os.WriteFile(path, b, 0o600))
	must(t, n.Start())
	c.AwaitReady(20 * time.Second)
}

// A node comes back after the others have dropped the log entries that it needs. It must install a snapshot.
func TestInstallOverNetwork(t *testing.T) {
	t.Parallel()
	c := Start(t, 3, 1)
	away := c.Nodes[1]
	id := away.Running().ServerID()
	must(t, away.Stop())
	for i := range 500 {
		put(t, c, c.Nodes[2*(i%2)], fmt.Sprintf("k%d", i%90), fmt.Sprint(i))
	}
	for _, n := range []*Node{c.Nodes[0], c.Nodes[2]} {
		takeSnapshot(t, c, n, 350)
	}
	must(t, away.Start())
	c.AwaitReady(60 * time.Second)
	sameContent(t, c)
	if away.Running().ServerID() != id {
		t.Fatal("the node has another identity")
	}
	label := away.Running().Consensus().SnapshotIndex()
	if label < 350 {
		t.Fatalf("the node's snapshot is at %d: the node caught up from the log, not from a snapshot", label)
	}
}
