package testcluster

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/settkv/sett/internal/testing/long"
)

// TestMemoryMode: a node in memory mode that stops frees its memory and comes back as a new server with all data. If the
// others are no quorum, it keeps the data, and continues as the same server.
func TestMemoryMode(t *testing.T) {
	t.Parallel()
	_, err := os.Stat("/dev/shm")
	long.Need(t, "/dev/shm", err, os.ErrNotExist)
	var places []string // the last stop leaves the data there
	t.Cleanup(func() {
		for _, dir := range places {
			if err := os.RemoveAll(dir); err != nil {
				t.Error(err)
			}
		}
	})
	c := Start(t, 3, seedOf(t))
	n := c.Nodes[2]
	start := func(n *Node) string {
		t.Helper()
		must(t, n.Start())
		return n.Running().ServerID()
	}
	place := func() string { // where the data is
		t.Helper()
		for _, name := range []string{"raft", "state"} {
			dir, err := os.Readlink(filepath.Join(n.cfg.DataDir, name))
			must(t, err)
			places = append(places, dir)
		}
		return places[len(places)-1]
	}
	put(t, c, c.Nodes[0], "a", "v")
	must(t, n.Stop())
	n.cfg.Badger.MemoryMode = true
	if err := n.Start(); err == nil {
		t.Fatal("the node left its data on the disk")
	}
	must(t, os.RemoveAll(n.cfg.DataDir))
	id := start(n)
	c.AwaitReady(60 * time.Second)
	put(t, c, n, "b", "v")
	sameContent(t, c)

	dir := place()
	must(t, n.Stop())
	if _, err := os.Stat(dir); !os.IsNotExist(err) {
		t.Errorf("the stopped node occupies memory: %v", err)
	}
	put(t, c, c.Nodes[0], "while-away", "v")
	next := start(n)
	if next == id {
		t.Error("the node has lost its votes and kept its identity")
	}
	c.AwaitReady(60 * time.Second)
	sameContent(t, c)

	must(t, c.Nodes[0].Stop())
	dir = place()
	must(t, n.Stop())
	if _, err := os.Stat(dir); err != nil {
		t.Fatalf("the node gave up data that the others may lack: %v", err)
	}
	if id := start(n); id != next {
		t.Error("the node had its data and did not continue with it")
	}
	start(c.Nodes[0])
	c.AwaitReady(60 * time.Second)
	put(t, c, n, "after", "v")
	sameContent(t, c)
}
