package mvcc_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/testfsm"
)

func anyKey(string) bool { return true }

func TestSummariesOfRevisionsInSeveralBlocks(t *testing.T) {
	t.Parallel()
	m := testfsm.New(t)
	var ops []kv.Op
	for i := range 300 {
		ops = append(ops, put(fmt.Sprintf("a/b/%03d/%s", i, strings.Repeat("k", 300)), "v"))
	}
	big := m.Command(ops...)
	m.Apply(fsm.EncodeLevel(fsm.Level), big, big, big)
	for to := kv.Revision(4); to >= 2; to-- {
		page, err := m.Changes(kv.ChangesQuery{Selection: kv.Selection{To: to}, Limit: 1, Keys: 2}, anyKey, nil)
		if err != nil || len(page.Revisions) != 1 || (page.Next == 0) != (to == 2) {
			t.Fatalf("up to %d: %+v, %v", to, page, err)
		}
		if r := page.Revisions[0]; r.Revision != to || r.Count() != 300 || r.Prefix != "a/b/" || len(r.Keys) != 2 || r.Keys[1].Key != ops[1].Key {
			t.Errorf("up to %d: %+v", to, r)
		}
	}
}
