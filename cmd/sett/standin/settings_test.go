package standin

import (
	"testing"

	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/testnode"
)

func TestCompactionKeepsTheNewestRevisions(t *testing.T) {
	n := testnode.Start(t)
	for range 10 {
		put := kv.Txn{Then: []kv.Op{{Kind: kv.OpPut, Key: "k"}}}
		if _, err := n.Replica().Own().Txn(t.Context(), put, new(request.Trace)); err != nil {
			t.Fatal(err)
		}
	}
	for _, keep := range []uint64{3, 100} { // the second has nothing to compact
		err := compactAllBut(t.Context(), n, keep)
		if info := n.FSM().Info(); err != nil || info.Floor != info.Revision-3 {
			t.Errorf("keep %d: the history is from %d to %d: %v", keep, info.Floor, info.Revision, err)
		}
	}
}
