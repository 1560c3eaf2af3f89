package testcluster

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/cluster"
)

// beginStart starts a node whose start may never end. giveUp stops the attempt and returns its error.
func beginStart(t *testing.T, n *Node) (giveUp func() error) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- n.StartWithin(ctx) }()
	var err error
	ended := false
	giveUp = func() error {
		cancel()
		if !ended {
			err, ended = <-done, true
		}
		return err
	}
	t.Cleanup(func() { _ = giveUp() }) // the tests check the error where it matters
	return giveUp
}

// awaitCorrupt waits until a node reports on /readyz that it keeps its data because of why. It then checks the node's other
// responses.
func awaitCorrupt(t *testing.T, c *Cluster, n *Node, why string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	get := func(method, path string) (int, string, error) {
		a, err := c.Do(ctx, n, Request{Method: method, Path: path})
		return a.Status, string(a.Body), err
	}
	c.Await(30*time.Second, n.ID+" to report corrupt data", func() error {
		status, body, err := get(http.MethodGet, "/readyz?verbose")
		if err == nil && (status != http.StatusServiceUnavailable || !strings.Contains(body, "seems corrupt") || !strings.Contains(body, why)) {
			err = fmt.Errorf("%d: %s", status, body)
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
		if status, body, err := get(want.method, want.path); err != nil || status != want.status || !strings.Contains(body, want.body) {
			t.Errorf("%s %s: %d %s, %v; want %d with %s", want.method, want.path, status, body, err, want.status, want.body)
		}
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
			if err != nil {
				t.Fatal(err)
			}
			b[len(b)/3] ^= 0x10
			if err := os.WriteFile(path, b, 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	flip()
	return flip
}

// contents returns the hash of each file in a node's data directory.
func contents(t *testing.T, n *Node) map[string][sha256.Size]byte {
	t.Helper()
	sums := map[string][sha256.Size]byte{}
	err := filepath.WalkDir(n.cfg.DataDir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		b, err := os.ReadFile(path)
		sums[strings.TrimPrefix(path, n.cfg.DataDir)] = sha256.Sum256(b)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return sums
}

func movedAside(t *testing.T, n *Node) []string {
	t.Helper()
	lost, err := filepath.Glob(filepath.Join(n.cfg.DataDir, "lost-*"))
	if err != nil {
		t.Fatal(err)
	}
	return lost
}

// startWithoutQuorum starts three nodes, writes some keys and stops two of the nodes. old is the ServerID of the victim.
func startWithoutQuorum(t *testing.T) (c *Cluster, victim, other *Node, old string) {
	t.Helper()
	c = Start(t, 3, 1)
	for i := range 50 {
		put(t, c, c.Nodes[i%3], fmt.Sprintf("k%d", i), "v")
	}
	victim, other = c.Nodes[2], c.Nodes[1]
	old = victim.Running().ServerID()
	for _, n := range []*Node{victim, other} {
		if err := n.Stop(); err != nil {
			t.Fatal(err)
		}
	}
	return c, victim, other, old
}

// The tables of a follower are corrupt. While another voter is stopped, the node keeps its data. Once both others are
// healthy, it comes back as a new server.
func TestCorruptFollowerIsRebuiltOnlyFromAQuorum(t *testing.T) {
	t.Parallel()
	c, victim, other, old := startWithoutQuorum(t)
	corruptTables(t, victim)
	giveUp := beginStart(t, victim)
	awaitCorrupt(t, c, victim, "no leader with a quorum")
	if lost := movedAside(t, victim); len(lost) != 0 {
		t.Fatalf("data was moved aside without a quorum: %v", lost)
	}
	if err := other.Start(); err != nil {
		t.Fatal(err)
	}
	c.AwaitReady(60 * time.Second)
	if err := giveUp(); err != nil {
		t.Fatal(err)
	}
	if victim.Running().ServerID() == old {
		t.Fatal("the node kept its identity, with corrupt data")
	}
	if lost := movedAside(t, victim); len(lost) != 1 {
		t.Fatalf("moved aside: %v", lost)
	}
	sameContent(t, c)
}

// The tables are repaired before a quorum is healthy. The node must keep its identity.
func TestTransientCorruptionKeepsIdentity(t *testing.T) {
	t.Parallel()
	c, victim, other, old := startWithoutQuorum(t)
	repair := corruptTables(t, victim)
	giveUp := beginStart(t, victim)
	awaitCorrupt(t, c, victim, "no leader with a quorum")
	repair()
	// Two of three nodes are a quorum again.
	c.Await(30*time.Second, victim.ID+" to go on", func() error {
		if victim.Running() == nil {
			return errors.New("the node has not started")
		}
		return nil
	})
	if err := giveUp(); err != nil {
		t.Fatal(err)
	}
	if err := other.Start(); err != nil {
		t.Fatal(err)
	}
	c.AwaitReady(60 * time.Second)
	if got := victim.Running().ServerID(); got != old {
		t.Fatalf("the node is server %s, was %s", got, old)
	}
	if lost := movedAside(t, victim); len(lost) != 0 {
		t.Fatalf("data was moved aside: %v", lost)
	}
	sameContent(t, c)
}

// A removed node must keep its corrupt data. If it gave the data up, it would become a new server, which the cluster
// would add.
func TestRemovedNodeStaysOutWithCorruptData(t *testing.T) {
	t.Parallel()
	for _, knows := range []bool{true, false} {
		t.Run(fmt.Sprintf("it knows of the removal: %v", knows), func(t *testing.T) {
			t.Parallel()
			c := Start(t, 3, 1)
			victim := c.Nodes[2]
			put(t, c, victim, "k0", "v")
			if !knows {
				if err := victim.Stop(); err != nil {
					t.Fatal(err)
				}
			}
			c.Await(30*time.Second, "the removal of "+victim.ID, func() error {
				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
				defer cancel()
				a, err := c.Do(ctx, c.Nodes[0], Request{Method: http.MethodDelete, Path: "/v1/cluster/members/" + victim.ID})
				if err == nil && a.Status != http.StatusNoContent {
					err = fmt.Errorf("%d: %s", a.Status, a.Body)
				}
				if st, stErr := cluster.OpenState(victim.cfg.DataDir); err == nil && (stErr != nil || st.Removed() != knows) {
					err = fmt.Errorf("its own record of the removal is wrong: %w", stErr)
				}
				return err
			})
			if err := victim.Stop(); err != nil {
				t.Fatal(err)
			}
			corruptTables(t, victim)
			giveUp := beginStart(t, victim)
			awaitCorrupt(t, c, victim, "this node was removed from its cluster")
			if err := giveUp(); !errors.Is(err, context.Canceled) {
				t.Fatalf("the start ended with: %v", err)
			}
			if lost := movedAside(t, victim); len(lost) != 0 {
				t.Fatalf("data was moved aside: %v", lost)
			}
		})
	}
}

// No other node can rebuild a single node, so its data must stay unchanged, however often the node checks it.
func TestSingleNodeKeepsCorruptData(t *testing.T) {
	t.Parallel()
	c := Start(t, 1, 1)
	n := c.Nodes[0]
	for i := range 50 {
		put(t, c, n, fmt.Sprintf("k%d", i), "v")
	}
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	repair := corruptTables(t, n)
	before := contents(t, n)
	giveUp := beginStart(t, n)
	awaitCorrupt(t, c, n, "no address of another node is known")
	if err := giveUp(); !errors.Is(err, context.Canceled) {
		t.Fatalf("the start ended with: %v", err)
	}
	after := contents(t, n)
	for _, path := range slices.Sorted(maps.Keys(before)) {
		if sum, ok := after[path]; !ok || sum != before[path] {
			t.Errorf("%s: there %v, changed", path, ok)
		}
	}
	for path := range after {
		if _, ok := before[path]; !ok && filepath.Base(path) != "VERIFY" { // tells the next start to verify all data
			t.Errorf("%s is new", path)
		}
	}
	repair()
	if err := n.Start(); err != nil {
		t.Fatal(err)
	}
	c.AwaitReady(30 * time.Second)
}
