package raftstore

import (
	"testing"

	"github.com/hashicorp/raft"
)

// An older version had memtables of 8 MiB. After its crash, the replay has more than the smallest memtable holds, in
// bigger transactions than that one accepts.
func TestCrashedLogOpensWithTheSmallestMemTable(t *testing.T) {
	const count, size = 6000, 800
	cfg := testConfig(t, t.TempDir())
	cfg.MemTableBytes = 8 << 20
	s := mustOpen(t, cfg)
	logs := entries(1, count, 1, size)
	mustStore(t, s.Logs(), logs)
	cfg.Dir, cfg.MemTableBytes = mustCopy(t, cfg.Dir), minMemTableBytes
	mustClose(t, s)
	checkEntries(t, mustOpen(t, cfg), logs)
}

func TestSmallestMemTableTakesEntriesOfEachSize(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	cfg.MemTableBytes = minMemTableBytes
	s := mustOpen(t, cfg)
	var logs []*raft.Log
	for _, part := range []struct{ count, size int }{{4096, 0}, {3000, 800}, {600, 1021}, {4096, 1022}, {1, 3 << 20}} {
		next := uint64(len(logs) + 1)
		more := entries(next, next+uint64(part.count)-1, 1, part.size)
		mustStore(t, s.Logs(), more)
		logs = append(logs, more...)
	}
	cfg.Dir = mustCopy(t, cfg.Dir)
	mustClose(t, s)
	checkEntries(t, mustOpen(t, cfg), logs)
}

func checkEntries(t *testing.T, s *Store, want []*raft.Log) {
	t.Helper()
	checkBounds(t, s.Logs(), 1, uint64(len(want)))
	for _, w := range want {
		var got raft.Log
		if err := s.Logs().GetLog(w.Index, &got); err != nil {
			t.Fatal(err)
		}
		if err := sameEntry(&got, w); err != nil {
			t.Fatal(err)
		}
	}
}
