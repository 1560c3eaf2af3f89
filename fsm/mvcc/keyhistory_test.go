package mvcc_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/testfsm"
)

// historyOf returns the changes of a key up to rev as text, and the number of their pages.
func historyOf(m *testfsm.Machine, key string, rev kv.Revision, limit int) (text string, pages int) {
	m.T.Helper()
	var changes []string
	for more := true; more; pages++ {
		h, err := m.History(request.HistoryQuery{Key: key, Limit: limit, ReadOptions: kv.ReadOptions{Revision: rev}}, nil)
		if err != nil || len(h.Changes) > limit {
			m.T.Fatalf("%d changes with the limit %d: %v", len(h.Changes), limit, err)
		}
		for _, e := range h.Changes {
			changes, rev = append(changes, strings.TrimSpace(fmt.Sprintf("%d %s %.1s", e.Revision, e.Type, e.Item.Value))), e.Revision-1
		}
		more = h.More
	}
	return strings.Join(changes, ", "), pages
}

func TestHistoryListsTheKeptChangesOfOneKey(t *testing.T) {
	t.Parallel()
	m := testfsm.New(t)
	const t0 = 1_000_000
	expiring := func(value string) kv.Op {
		return kv.Op{Kind: kv.OpPut, Key: "k", Value: []byte(value), TTL: time.Second}
	}
	for _, op := range []kv.Op{put("k", "a"), put("k\x00", "x"), expiring("b"), del("k"), put("kk", "x"), expiring("c")} {
		m.ApplyBatch([]fsm.Log{m.Entry(t0, m.Command(op))})
	}
	m.ApplyBatch([]fsm.Log{m.Entry(t0+2000, fsm.EncodeExpire(fsm.MaxExpire))})
	m.Write(put("k", "d"))
	check := func(rev kv.Revision, want string) {
		t.Helper()
		for _, limit := range []int{1, 2, 100} {
			if got, _ := historyOf(m, "k", rev, limit); got != want {
				t.Errorf("at revision %d with the limit %d:\n got %s\nwant %s", rev, limit, got, want)
			}
		}
	}
	check(0, "9 put d, 8 expire, 7 put c, 5 delete, 4 put b, 2 put a")
	check(4, "4 put b, 2 put a")
	check(1, "")

	// The result must not depend on how far this node has trimmed.
	for _, c := range []struct {
		oldest kv.Revision
		want   string
	}{
		{3, "9 put d, 8 expire, 7 put c, 5 delete, 4 put b, 2 put a"},
		{5, "9 put d, 8 expire, 7 put c"},
		{9, "9 put d"},
	} {
		m.Apply(fsm.EncodeCompact(c.oldest))
		check(0, c.want)
		if _, err := m.Trim(t.Context()); err != nil {
			t.Fatal(err)
		}
		check(0, c.want)
	}
	if _, err := m.History(request.HistoryQuery{Key: "k", Limit: 1, ReadOptions: kv.ReadOptions{Revision: 8}}, nil); !errors.Is(err, kv.ErrCompacted) {
		t.Errorf("a compacted revision: %v", err)
	}
}

func TestHistoryPagesAreBoundedAndAdmitted(t *testing.T) {
	t.Parallel()
	m := testfsm.New(t)
	for i, size := range []int{mvcc.HistoryPageBytes / 2, mvcc.HistoryPageBytes / 2, mvcc.HistoryPageBytes} {
		m.Write(put("k", strings.Repeat(fmt.Sprint(i), size)))
	}
	if got, pages := historyOf(m, "k", 0, 100); got != "4 put 2, 3 put 1, 2 put 0" || pages != 3 {
		t.Errorf("%s in %d pages", got, pages)
	}
	full := errors.New("no memory")
	if h, err := m.History(request.HistoryQuery{Key: "k", Limit: 1}, func(int) error { return full }); !errors.Is(err, full) || h.Changes != nil {
		t.Errorf("%d changes without memory: %v", len(h.Changes), err)
	}
}
