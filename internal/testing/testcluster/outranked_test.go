package testcluster

import (
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/settkv/sett/internal/testing/long"
	"github.com/settkv/sett/internal/testing/procs"
)

// wantOutranked waits until the nodes keep out for good. They must then reject a write.
func (s cloned) wantOutranked(nodes ...*Node) {
	s.t.Helper()
	s.awaitKeptOut("was serving first", nodes...)
	for _, n := range nodes {
		s.must(n, Request{Method: http.MethodPut, Path: "/v1/kv/old?timeout=200ms"}, http.StatusServiceUnavailable)
	}
}

func TestFormerDisksOfAMovedClusterTakeNoWrites(t *testing.T) {
	long.Test(t)
	t.Parallel()
	s := startCloned(t, false)
	s.moveTwo(t, "moved")
	s.start(s.originals...)
	s.wantOutranked(s.originals...)
	s.awaitGrave(mayHaveWrites, s.copies...)
	put(t, s.Cluster, s.copies[1], "after", "v")

	// After a power cut, the former disks come first.
	s.stop(slices.Concat(s.copies, s.originals)...)
	s.start(s.originals...)
	s.wantOutranked(s.originals...)
	s.start(s.copies...)
	put(t, s.Cluster, s.copies[0], "after", "v2")
}

// The copies have the higher revision, and the operator chooses them in the end.
func TestCopiesStopNoClusterThatServes(t *testing.T) {
	long.Test(t)
	t.Parallel()
	s := startCloned(t, false)
	s.moveTwo(t, "moved")
	s.stop(s.copies...)
	s.start(s.originals...)
	for _, n := range s.originals {
		s.wantKey(n, "moved", http.StatusNotFound)
	}
	s.start(s.copies...)
	s.wantOutranked(s.copies...)
	put(t, s.Cluster, s.originals[0], "production", "v")

	s.stop(slices.Concat(s.copies, s.originals)...)
	for _, n := range s.copies {
		marks, _ := filepath.Glob(filepath.Join(n.cfg.DataDir, "copy-of-*"))
		if len(marks) != 1 {
			t.Fatalf("%s has the marks %v", n.ID, marks)
		}
		must(t, os.Remove(marks[0]))
	}
	s.start(s.copies...)
	for _, n := range s.copies {
		put(t, s.Cluster, n, "chosen", "v")
	}
	s.start(s.originals...)
	s.wantOutranked(s.originals...)
}

func TestFormerDisksAreFoundAfterTwoMoves(t *testing.T) {
	long.Test(t)
	t.Parallel()
	s := startCloned(t, false)
	s.moveTwo(t, "moved")
	s.stop(s.copies...)
	gossip := procs.Addrs(t, 2)
	for i, n := range s.copies {
		n.cfg.RaftAddr, n.cfg.RaftAdvertise = n.ID+":71", n.ID+":71"
		n.cfg.GossipAddr, n.cfg.GossipAdvertise = gossip[i], gossip[i]
		n.cfg.Join = gossip
	}
	s.start(s.copies...)
	for _, n := range s.copies {
		put(t, s.Cluster, n, "moved", "v2")
	}
	s.start(s.originals...)
	s.wantOutranked(s.originals...)
}
