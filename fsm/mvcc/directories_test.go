package mvcc_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/testfsm"
)

// The total of all keys must not cost more the more directories there are.
func TestUsageReadsNoDeeperDirectories(t *testing.T) {
	m := testfsm.New(t)
	ops := make([]kv.Op, 2000)
	for i := range ops {
		ops[i] = put(fmt.Sprintf("%04d/k", i), "v")
	}
	m.Write(ops...)
	allocations := testing.AllocsPerRun(5, func() { // each counter that is read allocates its name
		list, next, _, err := m.Usage(request.UsageQuery{Limit: 10})
		if err != nil || next != "" || len(list) != 1 || list[0].Keys != uint64(len(ops)) {
			t.Fatalf("%+v, %q: %v", list, next, err)
		}
	})
	if allocations > 200 {
		t.Errorf("reading one of %d directories allocates %v times", len(ops), allocations)
	}
}

func TestKeysWithTheirOwnDirectoriesReadOneCounter(t *testing.T) {
	t.Parallel()
	m := testfsm.New(t)
	ops := make([]kv.Op, 500)
	for i := range ops {
		ops[i] = put(fmt.Sprintf("%04d/a/b/k", i), "v")
	}
	for _, ops := range [][]kv.Op{ops, {{Kind: kv.OpDeleteRange}}} {
		m.Restart() // forgets the counters
		before := m.Store.Engine().Stats().Reads
		m.Write(ops...)
		if reads := m.Store.Engine().Stats().Reads - before; int(reads) > 510+len(ops) {
			t.Errorf("%d operations on 500 keys took %d reads", len(ops), reads)
		}
	}
	if list, _, _, err := m.Usage(request.UsageQuery{Depth: kv.MaxDirectoryLevels, Limit: 10}); err != nil || len(list) > 0 {
		t.Errorf("the counters of an empty store: %+v, %v", list, err)
	}
}

func TestUsageOfNamespaces(t *testing.T) {
	t.Parallel()
	m := testfsm.New(t)
	m.Write(put("/r/p/a/1", "v"), put("/r/p/a/x/2", "v"), put("/r/p/b", "v"),
		put("/r/p/c/1", strings.Repeat("v", 1000)), put("/r/q/a/1", "v"))
	for _, tt := range []struct {
		directory string
		depth     int
		want      string
	}{
		{"/r/", 3, "/r/ 5 1044,/r/p/ 4 1035,/r/q/ 1 9,"},
		{"/r/p/", 1, "/r/p/ 4 1035,/r/p/a/ 2 20,/r/p/c/ 1 1008,"},
		{"/r/p/", 2, "/r/p/ 4 1035,/r/p/a/ 2 20,/r/p/a/x/ 1 11,/r/p/c/ 1 1008,"},
		{"/r/p/a/", 0, "/r/p/a/ 2 20,"},
	} {
		for limit := 1; limit < 5; limit++ {
			got := ""
			for q, more := (request.UsageQuery{Directory: tt.directory, Depth: tt.depth, Limit: limit}), true; more; {
				list, next, _, err := m.Usage(q)
				if q.From, more = next, next != ""; err != nil || len(list) > limit {
					t.Fatal(list, err)
				}
				for _, u := range list {
					got += fmt.Sprintf("%s %d %d,", u.Directory, u.Keys, u.Bytes)
				}
			}
			if got != tt.want {
				t.Errorf("%+v in pages of %d: %s", tt, limit, got)
			}
		}
	}
}
