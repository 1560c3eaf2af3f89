package gate

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/internal/wait"
)

// needIf returns a list whose memory responses need while short reports true.
func needIf(short func() bool) *stallList {
	return &stallList{need: func() need {
		if short() {
			return needResponses
		}
		return needNone
	}}
}

func TestSlowReadersStayUntilMemoryIsShortAndTheSlowestGoesFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var short atomic.Bool
		all, dropped := needIf(short.Load), make(chan string, 4)
		readers := map[string]*Transfer{}
		for _, name := range []string{"finished", "resumed", "slowest", "slow"} {
			readers[name] = &Transfer{all: all, cfg: TransferConfig{Evict: func() {
				short.Store(false)
				dropped <- name
				go readers[name].Done()
			}}}
			readers[name].Wait()
			defer readers[name].Done()
			wait.For(t.Context(), time.Second)
		}
		if wait.For(t.Context(), time.Hour); len(dropped) > 0 {
			t.Fatalf("%q lost its connection although nobody needs memory", <-dropped)
		}
		readers["finished"].Done()
		readers["resumed"].Wait()
		for _, want := range []string{"slowest", "slow", "resumed"} {
			short.Store(true)
			wait.For(t.Context(), time.Minute)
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

func (l steadyLink) Progress() (time.Time, int64, float64) {
	moved := time.Now()
	if moved.After(l.end) {
		moved = l.end
	}
	bytes := moved.Sub(l.start).Seconds() * l.rate
	return moved, int64(bytes), bytes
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
			transfer := &Transfer{all: needIf(func() bool { return tt.short }), cfg: TransferConfig{
				Evict: func() { evicted <- struct{}{} },
				Link:  steadyLink{start, start.Add(tt.moves), tt.rate}, Limit: time.Minute,
			}}
			transfer.Wait()
			<-evicted
			if transfer.Done(); time.Since(start) < tt.want || time.Since(start) > tt.want+slowTime {
				t.Errorf("%s: evicted after %v, want %v", name, time.Since(start), tt.want)
			}
			wait.For(t.Context(), time.Second) // for the last check
		})
	}
}

func TestStalledWatchIsEvictedOnlyIfThatFreesMemory(t *testing.T) {
	for name, tt := range map[string]struct {
		holds bool
		need  need
		want  time.Duration // until the eviction, within slowTime
	}{
		"it holds memory":                {true, needResponses, watchTurnTime},
		"only requests wait":             {true, needRequests, time.Hour},
		"it holds none":                  {false, needResponses, time.Hour},
		"it holds none, the gate drains": {false, needAll, watchTurnTime},
	} {
		synctest.Test(t, func(t *testing.T) {
			start, evicted := time.Now(), make(chan struct{}, 1)
			all := &stallList{need: func() need { return tt.need }}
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
			wait.For(t.Context(), time.Second) // for the last check
		})
	}
}

func TestAllButOneOfTheSlowReadersOfBigResponsesGiveWay(t *testing.T) {
	const readers, big, slow = 3, 16 << 20, minBigRate / 4
	for name, tt := range map[string]struct {
		need             need
		memory           int64
		rate, linkRate   int
		complete, within int // readers that get everything, and the seconds until the others are evicted
	}{
		"responses wait":       {needResponses, big, slow, 0, 1, 8},
		"on a slow link":       {needResponses, big, slow, 2 * slow, 1, 12},
		"nobody waits":         {needNone, big, slow, 0, readers, 0},
		"only requests wait":   {needRequests, big, slow, 0, readers, 0},
		"small values":         {needResponses, budget.SmallBytes, slow, 0, readers, 0},
		"fast enough":          {needResponses, big, minBigRate, 0, readers, 0},
		"sharing a quick link": {needResponses, big, slow, minBigRate, readers, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			all, start := &stallList{need: func() need { return tt.need }}, time.Now()
			var complete atomic.Int64
			var reading sync.WaitGroup
			for range readers {
				ctx, evict := context.WithCancel(t.Context())
				transfer := &Transfer{all: all, cfg: TransferConfig{Evict: evict}}
				if tt.linkRate > 0 {
					transfer.cfg.Link = steadyLink{start, start.Add(time.Hour), float64(tt.linkRate)}
				}
				reading.Go(func() {
					for sent := 0; sent < big && ctx.Err() == nil; sent += PieceBytes {
						transfer.WaitToSend(PieceBytes, tt.memory)
						wait.For(ctx, PieceBytes*time.Second/time.Duration(tt.rate)+time.Microsecond)
						transfer.Done()
					}
					if took := time.Since(start); ctx.Err() == nil {
						complete.Add(1)
					} else if took < slowTime || took > time.Duration(tt.within)*time.Second {
						t.Errorf("%s: evicted after %v", name, took)
					}
				})
			}
			reading.Wait()
			if complete.Load() != int64(tt.complete) {
				t.Errorf("%s: %d responses are complete, want %d", name, complete.Load(), tt.complete)
			}
			wait.For(t.Context(), time.Second) // for the last check
		})
	}
}
