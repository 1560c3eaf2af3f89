package testcluster

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/test/long"
)

// Parts of a node's disk are removed while the node is stopped. The node must find the loss, never vote again under its
// old identity, and come back by itself with all data.
func TestLostDataComesBackAsNewServer(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for _, c := range []struct {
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
			if victim.Running().Replica().Nonvoter() {
				t.Errorf("%s is ready without a vote, so the cluster would not survive the next node's turn", victim.ID)
			}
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
	long.Test(t)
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

// The disk of one node goes back in time while the only other node with the last writes is down. The remaining two can't
// know that, and go on. The third must not serve beside them, and must keep the writes so that they can be exported.
func TestNodeKeepsWritesThatItsClusterHasLost(t *testing.T) {
	long.Test(t)
	t.Parallel()
	t.Run("log", func(t *testing.T) { loseWrites(t, false) })
	t.Run("snapshot", func(t *testing.T) { loseWrites(t, true) })
}

// loseWrites lets the last node with some writes return. With snapshot, the others have dropped their logs by then.
func loseWrites(t *testing.T, snapshot bool) {
	t.Parallel()
	c := StartWith(t, 3, seedOf(t), func(n *Node) {
		if snapshot {
			n.cfg.TrailingLogs = 0
		}
	})
	witness, reverted, lagging := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	c.Await(time.Minute, "the newest feature level", func() error { return levelOf(reverted) })
	saved := t.TempDir() + "/saved"
	must(t, reverted.Stop(), os.CopyFS(saved, os.DirFS(reverted.cfg.DataDir)), reverted.Start())
	c.AwaitReady(60 * time.Second)
	must(t, lagging.Stop())
	const writes = 20
	for i := range writes {
		put(t, c, witness, fmt.Sprint("acknowledged/", i), "v")
	}
	c.Await(30*time.Second, "the witness to apply the writes", func() error {
		if keys := witness.Running().FSM().Info().Keys; keys != writes {
			return fmt.Errorf("it has %d keys", keys)
		}
		return nil
	})
	must(t, reverted.Kill(), witness.Kill(), os.RemoveAll(reverted.cfg.DataDir), os.Rename(saved, reverted.cfg.DataDir))
	must(t, reverted.Start(), lagging.Start())
	for i := 0; snapshot && i < 2*writes; i++ { // the terms that follow begin behind the witness's log
		put(t, c, lagging, "later", "v")
	}
	// Each election raises the term. The witness then has no newer term than the others, and does not depose their leader.
	for term := termOf(t, witness); ; {
		put(t, c, lagging, "later", "v")
		leader := c.Leader().Running().Consensus()
		if leader.Term() > term+1 {
			break
		}
		_ = leader.Transfer(t.Context(), "") // the loop repeats a transfer that has failed
	}
	for _, n := range []*Node{reverted, lagging} {
		if snapshot {
			put(t, c, n, "later", "v")
			_, err := n.Running().Consensus().Snapshot(t.Context())
			must(t, err)
		}
	}

	must(t, witness.Start())
	awaitClosed(t, witness.Running().Done(), time.Minute, "the witness goes on beside a leader that lacks its writes")
	for _, err := range []error{witness.Stop(), witness.Start()} {
		text := fmt.Sprint(err)
		if !strings.HasPrefix(text, "acknowledged writes were lost") || !strings.Contains(text, "recover --data-dir "+witness.cfg.DataDir) {
			t.Fatalf("the witness stays down because of: %v", err)
		}
	}
	put(t, c, lagging, "later", "v")

	must(t, (node.Recovery{Dir: witness.cfg.DataDir}).Run(t.Context()), witness.Start())
	put(t, c, witness, "recovered", "v")
	if keys := witness.Running().FSM().Info().Keys; keys != writes+1 {
		t.Errorf("the recovered witness has %d keys, want %d", keys, writes+1)
	}
}

// termOf returns the term of the last log entry of a stopped node.
func termOf(t *testing.T, n *Node) uint64 {
	t.Helper()
	term, _, err := node.LastEntry(n.cfg.DataDir, nil)
	must(t, err)
	return term
}

// TestMemoryMode: a node in memory mode that stops frees its memory and comes back as a new server with all data. If the
// others are no quorum, it keeps the data, and continues as the same server.
func TestMemoryMode(t *testing.T) {
	long.Test(t)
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
