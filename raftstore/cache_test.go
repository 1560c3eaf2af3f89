package raftstore

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func TestCacheKeepsFewOldEntries(t *testing.T) {
	data := make([]byte, minCacheBytes/4-entryOverhead)
	for _, tt := range []struct{ old, recent, want int }{{10, 1, 4}, {10, 8, 8}, {1, 20, 16}} {
		c := cache{limit: 4 * minCacheBytes}
		var logs []*raft.Log
		for i := range tt.old + tt.recent {
			logs = append(logs, &raft.Log{Index: uint64(i + 1), Data: data})
		}
		c.append(logs[:tt.old])
		for i := range c.entries {
			c.entries[i].added = time.Now().Add(-2 * maxCacheAge)
		}
		c.append(logs[tt.old:])
		if got, _ := c.size(); got != tt.want {
			t.Errorf("%+v: the cache has %d entries", tt, got)
		}
	}
}
