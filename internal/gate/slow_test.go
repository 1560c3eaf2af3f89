package gate

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/internal/sleep"
)

func TestSlowReadersStayUntilMemoryIsShortAndTheSlowestGoesFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var short atomic.Bool
		all, dropped := &slowReaders{short: short.Load}, make(chan string, 4)
		readers := map[string]*Reader{}
		for _, name := range []string{"finished", "resumed", "slowest", "slow"} {
			readers[name] = &Reader{all: all, evict: func() {
				short.Store(false)
				dropped <- name
				go readers[name].Done()
			}}
			readers[name].Wait()
			defer readers[name].Done()
			sleep.For(t.Context(), time.Second)
		}
		if sleep.For(t.Context(), time.Hour); len(dropped) > 0 {
			t.Fatalf("%q lost its connection although nobody needs memory", <-dropped)
		}
		readers["finished"].Done()
		readers["resumed"].Wait()
		for _, want := range []string{"slowest", "slow", "resumed"} {
			short.Store(true)
			sleep.For(t.Context(), time.Minute)
			if n := len(dropped); n != 1 {
				t.Fatalf("%d readers lost their connections, want only %q", n, want)
			}
			if got := <-dropped; got != want {
				t.Errorf("%q lost its connection, want %q", got, want)
			}
		}
	})
}
