package tree

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	sst "github.com/dgraph-io/badger/v2/table"

	"github.com/settkv/sett/internal/testing/badgertest"
)

const tailKeys = 20

func tailKey(i int) string { return fmt.Sprintf("p1%06d", i) }

// dyingTail returns a tail that has moved down. All its keys but tailKey(7) are deleted.
func dyingTail(t *testing.T) (*appending, *sst.Table) {
	t.Helper()
	a := newAppending(t, tinyTables(t))
	a.extend("p1", tailKeys)
	a.flush()
	tail := a.deepTables()[0]
	a.sink(deepLevel + 1)
	for i := range tailKeys {
		if i != 7 {
			a.put(tailKey(i), nil)
		}
	}
	return a, tail
}

func TestDeadTailIsNotRead(t *testing.T) {
	t.Parallel()
	a, tail := dyingTail(t)
	a.put(tailKey(7), []byte("replaced"))
	a.flush()
	badgertest.FlipBit(t, tail.Filename(), 200)
	a.sink(deepLevel + 1)
	a.compare()
	if slices.Contains(a.ids(), tail.ID()) {
		t.Error("the tail still exists")
	}
}

func TestOneKeyKeepsATailAlive(t *testing.T) {
	t.Parallel()
	a, _ := dyingTail(t)
	a.put(tailKey(7)+"x", nil) // as many deletions as keys
	a.flush()
	a.sink(deepLevel + 1)
	a.compare()
}

func TestOneReaderKeepsATailAlive(t *testing.T) {
	t.Parallel()
	a, _ := dyingTail(t)
	reader, want := a.ts, a.want[tailKey(7)]
	a.db.SetDiscardTs(reader)
	a.put(tailKey(7), nil)
	a.flush()
	a.sink(deepLevel + 1)
	a.compare()
	if got, _, _, err := a.tree.Get([]byte(tailKey(7)), reader); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the reader gets %d bytes, want %d (%v)", len(got), len(want), err)
	}
}
