package testcluster

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/settkv/sett/internal/testing/long"
)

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
