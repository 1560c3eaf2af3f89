package fsm

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/kv"
)

// Without any memory in the budget, a watcher still gets all small events, in batches that need none. A batch is partial
// only if its last revision goes on.
func TestWatchWithoutMemory(t *testing.T) {
	t.Parallel()
	for _, size := range []int{400, 1500} { // from memory and from disk
		m := newMachine(t)
		b := budget.New(1 << 20)
		hog, stream, hold := b.Hold(""), b.Hold(""), b.Hold("")
		stream.Stream(t.Context())
		all := budget.Value{Bytes: 2 << 20, Shared: [32]byte{1}}
		if err := errors.Join(hog.Await(t.Context(), all), stream.Keep(128<<10)); err != nil {
			t.Fatal(err)
		}
		w, err := m.Watch(kv.Watch{Range: kv.PrefixRange("b/")})
		if err != nil {
			t.Fatal(err)
		}
		defer w.Close()
		hold.Stream(t.Context())
		w.Admit(&hold)
		var want, got []string
		for _, keys := range []int{1, 1, 1, 1, 1, 20, 2, 1, 3} {
			ops := []kv.Op{put("a", "unwatched")}
			for i := range keys {
				ops = append(ops, put(fmt.Sprintf("b/%02d", i), strings.Repeat("v", size)))
			}
			rev := m.mustTxn(ops...).Revision
			for i, op := range ops[1:] {
				want = append(want, fmt.Sprint(rev, op.Key, i == keys-1))
			}
		}
		for len(got) < len(want) {
			batch, err := w.Next(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			bytes := 0
			for i, e := range batch.Events {
				last := !batch.Partial
				if i+1 < len(batch.Events) {
					last = batch.Events[i+1].Revision != e.Revision
				}
				got, bytes = append(got, fmt.Sprint(e.Revision, e.Item.Key, last)), bytes+len(e.Item.Value)
			}
			if bytes > budget.FreeBytes/2 {
				t.Errorf("a batch of %d bytes", bytes)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("values of %d bytes:\n%q, want\n%q", size, got, want)
		}
	}
}

func TestReturnedBytesEqualTheResult(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.mustTxn(put("a", "small"), put("b", strings.Repeat("v", 100<<10)), put("c", ""))
	for i, op := range []kv.Op{
		{Kind: kv.OpGet, Key: "b"}, {Kind: kv.OpGet, Key: "absent"},
		{Kind: kv.OpRange, Limit: 2}, {Kind: kv.OpRange, Limit: 9, KeysOnly: true}, {Kind: kv.OpRange, Limit: 2, Reverse: true, Range: kv.Range{End: "d"}},
		{Kind: kv.OpDelete, Key: "b", Previous: true},
	} {
		ops := []kv.Op{op, put("z", "")}
		want, err := m.ReturnedBytes(&kv.Txn{Else: ops})
		if got := ItemBytes(&Result{Txn: m.mustTxn(ops...)}); err != nil || got != want {
			t.Errorf("operation %d returns %d bytes, estimated %d: %v", i, got, want, err)
		}
	}
}
