package fsm

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
)

// copyOfTwo returns a watch that has returned the first of the keys a and b.
func copyOfTwo(t *testing.T) (*machine, *Watcher) {
	m := newMachine(t)
	m.mustTxn(put("a", strings.Repeat("1", 300<<10)), put("b", "1")) // a fills a batch
	w, err := m.Watch(kv.Watch{Initial: true, Progress: time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.Close)
	wantBatches(t, w, "reset", "a=1")
	return m, w
}

// wantBatches compares the next batches other than progress. It shows the first byte of each value.
func wantBatches(t *testing.T, w *Watcher, want ...string) {
	t.Helper()
	for limit := time.Now().Add(time.Minute); len(want) > 0; {
		b := next(t, w)
		var words []string
		for _, e := range b.Events {
			words = append(words, fmt.Sprintf("%s=%.1s", e.Item.Key, e.Item.Value))
		}
		switch {
		case b.Reset:
			words = append(words, "reset")
		case b.Synced:
			words = append(words, "synced")
		case len(words) == 0 && !b.Restored && time.Now().Before(limit):
			continue
		}
		if got := strings.Join(words, " "); got != want[0] {
			t.Fatalf("batch %q, want %q", got, want)
		}
		want = want[1:]
	}
}

func TestChangesDuringTheKeysFollowThem(t *testing.T) {
	t.Parallel()
	m, w := copyOfTwo(t)
	m.mustTxn(put("a", "2"), del("b"))
	m.mustTxn(put("c", "3"))
	wantBatches(t, w, "b=1 synced")
	m.mustTxn(put("d", "4"))
	wantBatches(t, w, "a=2 b= c=3 d=4")
}

func TestCompactionDuringTheKeys(t *testing.T) {
	t.Parallel()
	for _, held := range []bool{true, false} {
		m, w := copyOfTwo(t)
		m.mustTxn(put("b", strings.Repeat("2", 300<<10))) // too big for the events in memory
		rev := m.mustTxn(del("a")).Revision
		m.apply(EncodeCompact(rev))
		if !held {
			m.holds.drop(rev)
		}
		if _, err := m.Trim(t.Context()); err != nil {
			t.Fatal(err)
		}
		if held {
			wantBatches(t, w, "b=1 synced")
		}
		wantBatches(t, w, "reset", "b=2 synced")
		if n := len(m.holds.revs); n != 0 {
			t.Errorf("%d holds on the history are left", n)
		}
	}
}

func TestRestoreDuringAndAfterTheKeys(t *testing.T) {
	t.Parallel()
	m, w := copyOfTwo(t)
	for i, key := range []string{"x", "y"} {
		m.restore(uint64(i+1), kv.Item{Key: key, Value: []byte("r"), Version: 1})
		wantBatches(t, w, "reset", key+"=r synced")
	}
	m.mustTxn(put("z", "1"))
	wantBatches(t, w, "z=1")
}
