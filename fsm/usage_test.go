package fsm

import (
	"fmt"
	"testing"

	"github.com/settkv/sett/kv"
)

// The total of all keys must not cost more the more directories there are.
func TestUsageReadsNoDeeperDirectories(t *testing.T) {
	m := newMachine(t)
	ops := make([]kv.Op, 2000)
	for i := range ops {
		ops[i] = put(fmt.Sprintf("%04d/k", i), "v")
	}
	m.mustTxn(ops...)
	allocations := testing.AllocsPerRun(5, func() { // each counter that is read allocates its name
		list, next, _, err := m.Usage(kv.UsageQuery{Limit: 10})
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
	m := newMachine(t)
	ops := make([]kv.Op, 500)
	for i := range ops {
		ops[i] = put(fmt.Sprintf("%04d/a/b/k", i), "v")
	}
	for _, ops := range [][]kv.Op{ops, {{Kind: kv.OpDeleteRange}}} {
		m.restart() // forgets the counters
		before := m.store.Engine().Stats().Reads
		m.mustTxn(ops...)
		if reads := m.store.Engine().Stats().Reads - before; int(reads) > 510+len(ops) {
			t.Errorf("%d operations on 500 keys took %d reads", len(ops), reads)
		}
	}
	if list, _, _, err := m.Usage(kv.UsageQuery{Depth: kv.MaxDirectoryLevels, Limit: 10}); err != nil || len(list) > 0 {
		t.Errorf("the counters of an empty store: %+v, %v", list, err)
	}
}
