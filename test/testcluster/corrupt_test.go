package testcluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
)

// beginStart starts a node whose start may never end. giveUp stops the attempt and returns its error.
func beginStart(t *testing.T, n *Node) (giveUp func() error) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- n.StartWithin(ctx) }()
	giveUp = sync.OnceValue(func() error {
		cancel()
		return <-done
	})
	t.Cleanup(func() { _ = giveUp() }) // the tests check the error where it matters
	return giveUp
}

// awaitCorrupt waits until a node reports on /readyz that it keeps its data because of why. It then checks the node's other
// responses.
func awaitCorrupt(t *testing.T, c *Cluster, n *Node, why string) {
	t.Helper()
	ctx := within(t, 30*time.Second)
	c.Await(30*time.Second, n.ID+" to report corrupt data", func() error {
		a, err := c.try(ctx, n, Request{Method: http.MethodGet, Path: "/readyz?verbose"}, http.StatusServiceUnavailable)
		if err == nil && (!a.Has("seems corrupt") || !a.Has(why)) {
			err = errors.New(a.String())
		}
		return err
	})
	for _, want := range []struct {
		method, path, body string
		status             int
	}{
		{http.MethodGet, "/livez", "ok", http.StatusOK},
		{http.MethodGet, "/v1/kv/k0?consistency=stale", `"code":"not-ready"`, http.StatusServiceUnavailable},
		{http.MethodPut, "/v1/kv/k0", `"outcome":"not-applied"`, http.StatusServiceUnavailable},
		{http.MethodGet, "/v1/status", `"code":"not-ready"`, http.StatusServiceUnavailable},
		{http.MethodGet, "/internal/v1/identity", `"code":"not-ready"`, http.StatusServiceUnavailable},
	} {
		a, err := c.try(ctx, n, Request{Method: want.method, Path: want.path}, want.status)
		if err != nil || !a.Has(want.body) {
			t.Errorf("%s %s: %v, %v; want %d with %s", want.method, want.path, a, err, want.status, want.body)
		}
	}
}

// staysCorrupt starts a node that must keep its data because of why, and gives the start up.
func staysCorrupt(t *testing.T, c *Cluster, n *Node, why string) {
	t.Helper()
	giveUp := beginStart(t, n)
	awaitCorrupt(t, c, n, why)
	if err := giveUp(); !errors.Is(err, context.Canceled) {
		t.Fatalf("the start ended with: %v", err)
	}
}

// corruptTables flips a byte in the middle of each table of a node's data. repair restores the tables.
func corruptTables(t *testing.T, n *Node) (repair func()) {
	t.Helper()
	tables, err := filepath.Glob(filepath.Join(n.cfg.DataDir, "state", "gen-*", "*", "*.sst"))
	if err != nil || len(tables) == 0 {
		t.Fatalf("tables of %s: %v, %v", n.ID, tables, err)
	}
	flip := func() {
		for _, path := range tables {
			b, err := os.ReadFile(path)
			must(t, err)
			b[len(b)/3] ^= 0x10
			must(t, os.WriteFile(path, b, 0o600))
		}
	}
	flip()
	return flip
}

// wantMovedAside ends the test unless the node has moved its data aside so many times.
func wantMovedAside(t *testing.T, n *Node, times int) {
	t.Helper()
	if lost, err := filepath.Glob(filepath.Join(n.cfg.DataDir, "lost-*")); err != nil || len(lost) != times {
		t.Fatalf("%s has moved %v aside, want %d directories: %v", n.ID, lost, times, err)
	}
}

// startWithoutQuorum starts three nodes, writes some keys and stops two of the nodes. old is the ServerID of the victim.
func startWithoutQuorum(t *testing.T) (c *Cluster, victim, other *Node, old string) {
	t.Helper()
	c = Start(t, 3, 1)
	putMany(t, c, 50, c.Nodes...)
	victim, other = c.Nodes[2], c.Nodes[1]
	old = victim.Running().ServerID()
	must(t, victim.Stop(), other.Stop())
	return c, victim, other, old
}

// The tables of a follower are corrupt. While another voter is stopped, the node keeps its data. Once both others are
// healthy, it comes back as a new server.
func TestCorruptFollowerIsRebuiltOnlyFromAQuorum(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c, victim, other, old := startWithoutQuorum(t)
	corruptTables(t, victim)
	giveUp := beginStart(t, victim)
	awaitCorrupt(t, c, victim, "no leader with a quorum")
	wantMovedAside(t, victim, 0)
	must(t, other.Start())
	c.AwaitReady(60 * time.Second)
	must(t, giveUp())
	if victim.Running().ServerID() == old {
		t.Fatal("the node kept its identity, with corrupt data")
	}
	wantMovedAside(t, victim, 1)
	sameContent(t, c)
}

// flipValue flips a bit of a key's value in a running node. The checksums fit, as after an error of the memory.
func flipValue(t *testing.T, n *Node, key string) {
	t.Helper()
	_, eng, err := n.Running().FSM().Label()
	must(t, err)
	r, err := eng.Read()
	must(t, err)
	defer r.Close()
	im, err := mvcc.ImageOf(r)
	must(t, err)
	rec, err := im.Record(key)
	must(t, err)
	piece, err := im.Piece(rec.LastPiece())
	must(t, err)
	piece[0] ^= 1
	w, err := eng.Begin()
	must(t, err)
	w.Set(im.State.Set.PieceKey(rec.LastPiece()), piece)
	must(t, w.Commit(eng.State()))
}

// The follower rejects the snapshot of a corrupt leader. The leader then verifies itself and stops, and its successor
// sends intact data.
func TestBitFlippedAtTheLeaderIsNotInstalled(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := startSteady(t, 3, 1, func(n *Node) { n.cfg.TrailingLogs = 0 })
	leader := c.Leader()
	away, value := c.except(leader)[0], strings.Repeat("v", 4<<10)
	must(t, away.Stop())
	putMany(t, c, 10, leader)
	put(t, c, leader, "big", value)
	takeSnapshot(t, c, leader, leader.Running().Consensus().CommitIndex())
	c.until(time.Minute, "the first scrub, which would find the bit, to end", func() bool {
		_, verified := leader.Running().FSM().ScrubProgress()
		return !verified.IsZero()
	})
	flipValue(t, leader, "big")
	must(t, away.Start())
	read, served := Request{Method: http.MethodGet, Path: "/v1/kv/big?consistency=stale"}, false
	look := func() {
		a, err := c.try(within(t, 30*time.Second), away, read, http.StatusOK)
		if served = err == nil; served && !a.Has(value) {
			t.Fatal("the follower serves the flipped bit")
		}
	}
	c.until(time.Minute, "the leader to stop", func() bool {
		look()
		return leader.Running().Err() != nil
	})
	if err := leader.Stop(); !errors.Is(err, kv.ErrCorruption) {
		t.Errorf("the leader has stopped with %v, want corruption", err)
	}
	c.until(2*time.Minute, "the follower to serve the value", func() bool {
		look()
		return served
	})
}

// The tables are repaired before a quorum is healthy. The node must keep its identity.
func TestTransientCorruptionKeepsIdentity(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c, victim, other, old := startWithoutQuorum(t)
	repair := corruptTables(t, victim)
	giveUp := beginStart(t, victim)
	awaitCorrupt(t, c, victim, "no leader with a quorum")
	repair()
	// Two of three nodes are a quorum again.
	c.until(30*time.Second, victim.ID+" to go on", func() bool { return victim.Running() != nil })
	must(t, giveUp())
	must(t, other.Start())
	c.AwaitReady(60 * time.Second)
	if got := victim.Running().ServerID(); got != old {
		t.Fatalf("the node is server %s, was %s", got, old)
	}
	wantMovedAside(t, victim, 0)
	sameContent(t, c)
}

// A removed node must keep its corrupt data. If it gave the data up, it would become a new server, which the cluster
// would add.
func TestRemovedNodeStaysOutWithCorruptData(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for _, knows := range []bool{true, false} {
		t.Run(fmt.Sprintf("it knows of the removal: %v", knows), func(t *testing.T) {
			t.Parallel()
			c := Start(t, 3, 1)
			victim := c.Nodes[2]
			put(t, c, victim, "k0", "v")
			if !knows {
				must(t, victim.Stop())
			}
			c.Await(30*time.Second, "the removal of "+victim.ID, func() error {
				remove := Request{Method: http.MethodDelete, Path: "/v1/cluster/members/" + victim.ID}
				err := c.attempt(c.Nodes[0], remove, http.StatusNoContent)
				if st, stErr := cluster.OpenState(victim.cfg.DataDir); err == nil && (stErr != nil || st.Removed() != knows) {
					err = fmt.Errorf("its own record of the removal is wrong: %w", stErr)
				}
				return err
			})
			must(t, victim.Stop())
			corruptTables(t, victim)
			staysCorrupt(t, c, victim, "this node was removed from its cluster")
			wantMovedAside(t, victim, 0)
		})
	}
}

// No other node can rebuild a single node, so its data must stay unchanged, however often the node checks it.
func TestSingleNodeKeepsCorruptData(t *testing.T) {
	t.Parallel()
	c := Start(t, 1, 1)
	n := c.Nodes[0]
	putMany(t, c, 50, n)
	must(t, n.Stop())
	repair := corruptTables(t, n)
	before := check.Files(t, n.cfg.DataDir)
	staysCorrupt(t, c, n, "no address of another node is known")
	after := check.Files(t, n.cfg.DataDir)
	for _, path := range slices.Sorted(maps.Keys(before)) {
		if file, ok := after[path]; !ok || file.Content != before[path].Content {
			t.Errorf("%s: there %v, changed", path, ok)
		}
	}
	for path := range after {
		if _, ok := before[path]; !ok && filepath.Base(path) != "VERIFY" { // tells the next start to verify all data
			t.Errorf("%s is new", path)
		}
	}
	repair()
	must(t, n.Start())
	c.AwaitReady(30 * time.Second)
}

// flipAfter flips one bit in a file of a stopped node: in the byte that follows marker.
func flipAfter(t *testing.T, n *Node, pattern, marker string) {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(n.cfg.DataDir, pattern))
	if err != nil || len(paths) != 1 {
		t.Fatalf("%s: %v, %v", pattern, paths, err)
	}
	b, err := os.ReadFile(paths[0])
	at := bytes.Index(b, []byte(marker))
	if err != nil || at < 0 {
		t.Fatalf("%s has no %q: %v", pattern, marker, err)
	}
	b[at+len(marker)] ^= 2
	must(t, os.WriteFile(paths[0], b, 0o600))
}

// smallFile names the byte of a file that a test changes.
type smallFile struct{ pattern, marker string }

// healSmallFiles corrupts one file of a node after the other. Each time the node must come back by itself.
func healSmallFiles(t *testing.T, c *Cluster, files []smallFile, before func(*Node)) {
	t.Helper()
	victim := c.Nodes[2]
	for i, f := range files {
		put(t, c, victim, fmt.Sprint("k", i), "v")
		before(victim)
		must(t, victim.Stop())
		flipAfter(t, victim, f.pattern, f.marker)
		if err := victim.StartWithin(within(t, 30*time.Second)); err != nil {
			t.Fatalf("%+v: %v", f, err)
		}
		c.AwaitReady(60 * time.Second)
		sameContent(t, c)
	}
}

// Before the first snapshot, only cluster.json names the cluster.
func TestNodeWithACorruptIdentityIsRebuilt(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := Start(t, 3, seedOf(t))
	files := []smallFile{{"cluster.json", `"cluster_id":"`}, {"node.json", `"server_id": "`}}
	healSmallFiles(t, c, files, func(*Node) {})
	wantMovedAside(t, c.Nodes[2], len(files))
}

func TestFaultEverySmallFileHeals(t *testing.T) {
	long.Test(t)
	t.Parallel()
	keyFile := filepath.Join(t.TempDir(), "key")
	must(t, os.WriteFile(keyFile, []byte("MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=\n"), 0o600))
	c := StartWith(t, 3, seedOf(t), func(n *Node) { n.cfg.Badger.EncryptionKeyFile = keyFile })
	healSmallFiles(t, c, []smallFile{
		{"cluster.json", `"version":`}, {"node.json", `"version": `}, {"node.json", `"id": "`},
		{"raft/votes", "SETTVOTE"}, {"state/CURRENT", "SETTCURRENT "}, {"state/gen-*/label", "SETTLABL"},
		{"state/gen-*/db/MANIFEST", "Bdgr"}, {"raft/log/MANIFEST", "Bdgr"}, {"raft/stable/MANIFEST", "Bdgr"},
		{"state/gen-*/db/KEYREGISTRY", ""}, {"raft/log/KEYREGISTRY", ""}, {"raft/stable/KEYREGISTRY", ""},
	}, func(n *Node) { takeSnapshot(t, c, n, 1) })
}

// The id beside the votes tells the leader who asks. Under a new id, the cluster would add the removed node again.
func TestRemovedNodeStaysOutWithACorruptIdentity(t *testing.T) {
	t.Parallel()
	c := Start(t, 3, seedOf(t))
	victim := c.Nodes[2]
	must(t, victim.Stop())
	c.Await(30*time.Second, "the removal of "+victim.ID, func() error {
		remove := Request{Method: http.MethodDelete, Path: "/v1/cluster/members/" + victim.ID}
		return c.attempt(c.Nodes[0], remove, http.StatusNoContent)
	})
	flipAfter(t, victim, "node.json", `"server_id": "`)
	staysCorrupt(t, c, victim, "this node was removed from its cluster")
}

// An edited node.json looks corrupt. The cluster would not accept the rebuilt node beside the server with its old name, so
// the node must keep its data.
func TestRenamedNodeKeepsItsData(t *testing.T) {
	t.Parallel()
	c := Start(t, 3, seedOf(t))
	n := c.Nodes[2]
	put(t, c, n, "k", "v")
	must(t, n.Stop())
	path := filepath.Join(n.cfg.DataDir, "node.json")
	intact, err := os.ReadFile(path)
	must(t, err)
	name := func(id string) {
		n.cfg.ID = id
		must(t, os.WriteFile(path, bytes.Replace(intact, []byte(`"`+n.ID+`"`), []byte(`"`+id+`"`), 1), 0o600))
	}

	name("renamed")
	staysCorrupt(t, c, n, "belongs to node "+n.ID)

	name(n.ID)
	must(t, n.Start())
	wantMovedAside(t, n, 0)
}
