package fsm

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
)

func TestBigRevisionReachesTheWatchersOfItsOutermostKeys(t *testing.T) {
	t.Parallel()
	const keys = stepKeys + 10
	key := func(i int) string { return fmt.Sprintf("d/%05d/", i) }
	load := make([]kv.Op, keys)
	for i := range load { // neither end of the keys comes first or last
		load[i] = put(key((i+5)%keys)+strings.Repeat("k", 2<<20/keys), "v")
	}
	m := newMachine(t)
	m.apply(EncodeLevel(Level))
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	for step, ops := range [][]kv.Op{
		load, {{Kind: kv.OpDeleteRange, Range: kv.PrefixRange("d/")}},
		load, {{Kind: kv.OpDeleteRange, Range: kv.Range{Start: "d/"}}},
	} {
		var watchers []*Watcher
		for _, i := range []int{0, keys - 1} {
			w, err := m.Watch(kv.Watch{Match: kv.Match("a/*", key(i)+"*", "z/*")})
			if err != nil {
				t.Fatal(err)
			}
			watchers = append(watchers, w)
		}
		m.mustTxn(ops...)
		for i, w := range watchers {
			if b, err := w.Next(ctx); err != nil || len(b.Events) != 1 {
				t.Errorf("step %d, watcher %d: %d events: %v", step, i, len(b.Events), err)
			}
			w.Close()
		}
	}
}
