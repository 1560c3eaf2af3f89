package gate

import (
	"errors"
	"testing"

	"github.com/settkv/sett/httpapi/listener"
	"github.com/settkv/sett/kv"
)

func TestListMayTakeThreeEighthsOfTheMemory(t *testing.T) {
	t.Parallel()
	g := New(Config{MemoryBytes: 384 << 20})
	l := &meteredScanner{c: &Call{g: g, Hold: g.Budget.Hold("")}}
	items, err := 0, error(nil)
	for ; err == nil; items++ {
		err = l.keep(8 << 10)
	}
	if held := g.Budget.ResponseBytes(); !errors.Is(err, kv.ErrTooLarge) || items < 17_000 || held > 144<<20 {
		t.Errorf("%d items hold %d MiB: %v", items, held>>20, err)
	}
}

func TestListHoldsItsItemsAndAtMostAStepMore(t *testing.T) {
	t.Parallel()
	g := New(Config{MemoryBytes: 384 << 20})
	l := &meteredScanner{c: &Call{g: g, Hold: g.Budget.Hold("")}}
	var want int64
	for i := range 1000 {
		size := []int{3 * admitStepBytes, 0, 60, 5000, 5000, 5000, 5000}[i%7]
		want += int64(size) + itemBytes
		err := l.keep(size)
		if held := g.Budget.ResponseBytes(); err != nil || held < want || held >= want+admitStepBytes {
			t.Fatalf("%d items of %d bytes hold %d: %v", i+1, want, held, err)
		}
	}
}

func TestWatchesLowerTheLimitOfAResponse(t *testing.T) {
	t.Parallel()
	g := New(Config{MemoryBytes: 384 << 20})
	g.Conns.Waits.Take(g.Conns.Waits.Max, listener.ForWatch)
	if got := g.MaxResponseBytes() >> 20; got != 37 {
		t.Errorf("beside all watches, a response may take %d MiB", got)
	}
}
