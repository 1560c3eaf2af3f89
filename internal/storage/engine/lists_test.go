package engine

import (
	"fmt"
	"math"
	"slices"
	"testing"

	badger "github.com/dgraph-io/badger/v2"
)

// manyLists is more than a transaction of tinyMemtables can delete.
const manyLists = 2*listsAtOnce + 500

func tinyMemtables(c *Config) {
	c.tune = func(o badger.Options) badger.Options { return o.WithMaxTableSize(1 << 20).WithValueThreshold(1 << 17) }
}

// checkSettled checks that e holds want, also after another commit, and that it has no key list.
func checkSettled(t *testing.T, e *Engine, want model) {
	t.Helper()
	commitAll(t, e, "next")
	if got := scan(t, read(t, e), ScanOptions{}); !slices.Equal(got, want.scan(ScanOptions{})) {
		t.Errorf("%d keys, want %d", len(got), len(want))
	}
	for n := range uint32(manyLists) {
		if _, _, found, err := e.getAt(nil, partKey(n), math.MaxUint64); found || err != nil {
			t.Fatalf("list %d is left: %v", n, err)
		}
	}
}

func TestCrashesAtTheEndOfACommitWithManyLists(t *testing.T) {
	for _, commit := range []bool{true, false} {
		var e *Engine
		var crashed []string
		ending := false
		crash := func() {
			must(t, e.flush(t.Context()))
			crashed = append(crashed, copyDir(t, e.cfg.Dir))
		}
		e = open(t, freshDir(t), tinyMemtables, func(c *Config) {
			c.commitFault = func(uint64) error {
				if ending {
					crash()
				}
				return nil
			}
		})
		states := map[string]model{"old": {"k0": "old"}, "new": {}}
		commitAll(t, e, "old", put("k0", "old"))
		w, batchBytes := begin(t, e), e.batchBytes
		e.batchBytes = 1 // each key is a part
		for i := range manyLists {
			states["new"].apply(put(fmt.Sprint("k", i), "new"))
			write(w, put(fmt.Sprint("k", i), "new"))
		}
		e.batchBytes, ending = batchBytes, true
		crash()
		if commit {
			must(t, w.Commit([]byte("new")))
		}
		w.Discard()
		ending = false
		checkSettled(t, e, states[string(e.State())])
		if len(crashed) < 4 {
			t.Errorf("only %d crashes", len(crashed))
		}
		for _, dir := range crashed {
			again := open(t, dir, tinyMemtables)
			checkSettled(t, again, states[string(again.State())])
		}
	}
}

func TestBurstAndRollbackAreDurableWithoutTheLog(t *testing.T) {
	e := open(t, freshDir(t), tinyMemtables, func(c *Config) { c.SyncWrites = true })
	want := model{}
	commitAll(t, e, "") // as the first parts of a real burst do, this gives the log a head
	for _, value := range []string{"kept", "discarded"} {
		_, before := e.Sizes()
		w := begin(t, e)
		w.total = burstMemTables * MinMemTableBytes
		for i := range 3000 {
			want.apply(put(fmt.Sprint("k", i), "kept"))
			write(w, put(fmt.Sprint("k", i), value))
		}
		if value == "kept" {
			must(t, w.Commit(nil))
		}
		w.Discard()
		if _, after := e.Sizes(); after != before {
			t.Errorf("%s: the log has grown from %d to %d bytes", value, before, after)
		}
		want.apply(put(value, "logged"))
		commitAll(t, e, "", put(value, "logged"))
		checkSettled(t, open(t, copyDir(t, e.cfg.Dir), tinyMemtables), want)
	}
}

func TestReadOnlyRollsBackOnlyForAWriter(t *testing.T) {
	e := open(t, freshDir(t), small)
	w := begin(t, e)
	defer w.Discard()
	write(w, bigEntries(1)...)
	torn := open(t, copyDir(t, e.cfg.Dir), small, func(c *Config) { c.ReadOnly = true })
	checkBig(t, torn, 0)
	if !torn.tree.MemtableEmpty() {
		t.Error("the open has written to memory")
	}
	checkSettled(t, torn, model{})
}
