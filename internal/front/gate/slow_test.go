package gate

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/internal/base/sleep"
)

func TestSlowReadersStayUntilMemoryIsShortAndTheSlowestGoesFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var short atomic.Bool
		all, dropped := &stallList{short: short.Load}, make(chan string, 4)
		readers := map[string]*Transfer{}
		for _, name := range []string{"finished", "resumed", "slowest", "slow"} {
			readers[name] = &Transfer{all: all, cfg: TransferConfig{Evict: func() {
				short.Store(false)
				dropped <- name
				go readers[name].Done()
			}}}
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

// steadyLink moves until end, and gives each stream so many bytes a second.
type steadyLink struct {
	start, end time.Time
	rate       float64
}

func (l steadyLink) Progress() (time.Time, float64) {
	moved := time.Now()
	if moved.After(l.end) {
		moved = l.end
	}
	return moved, moved.Sub(l.start).Seconds() * l.rate
}

func TestTransferThatWaitsForItsTurnIsNotStalled(t *testing.T) {
	for name, tt := range map[string]struct {
		moves time.Duration
		rate  float64
		short bool
		want  time.Duration // until the eviction, within slowTime
	}{
		"the link stops":            {time.Hour, 1, true, time.Hour + slowTime},
		"the stream misses turns":   {time.Hour, missedBytes / 64, true, 64 * time.Second},
		"nobody needs their memory": {time.Hour, 1, false, time.Hour + time.Minute},
	} {
		synctest.Test(t, func(t *testing.T) {
			start, evicted := time.Now(), make(chan struct{}, 1)
			transfer := &Transfer{all: &stallList{short: func() bool { return tt.short }}, cfg: TransferConfig{
				Evict: func() { evicted <- struct{}{} },
				Link:  steadyLink{start, start.Add(tt.moves), tt.rate}, Limit: time.Minute,
			}}
			transfer.Wait()
			<-evicted
			if transfer.Done(); time.Since(start) < tt.want || time.Since(start) > tt.want+slowTime {
				t.Errorf("%s: evicted after %v, want %v", name, time.Since(start), tt.want)
			}
			sleep.For(t.Context(), time.Second) // for the last check
		})
	}
}

func TestStalledWatchIsEvictedOnlyIfThatFreesMemory(t *testing.T) {
	for name, tt := range map[string]struct {
		holds, draining bool
		want            time.Duration // until the eviction, within slowTime
	}{
		"it holds memory":                {true, false, watchTurnTime},
		"it holds none":                  {false, false, time.Hour},
		"it holds none, the gate drains": {false, true, watchTurnTime},
	} {
		synctest.Test(t, func(t *testing.T) {
			start, evicted := time.Now(), make(chan struct{}, 1)
			all := &stallList{short: func() bool { return true }, draining: func() bool { return tt.draining }}
			transfer := &Transfer{all: all, cfg: TransferConfig{
				Evict: func() { evicted <- struct{}{} }, Watch: true, Holds: func() bool { return tt.holds },
				Link: steadyLink{start, start.Add(2 * time.Hour), 1},
			}}
			transfer.Wait()
			select {
			case <-evicted:
			case <-time.After(time.Hour):
			}
			if transfer.Done(); time.Since(start) < tt.want || time.Since(start) > tt.want+slowTime {
				t.Errorf("%s: it stayed for %v, want %v", name, time.Since(start), tt.want)
			}
			sleep.For(t.Context(), time.Second) // for the last check
		})
	}
}
