package bench

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// fakeConn responds after a millisecond, except between from and until, when it does not respond. The tests run on the
// clock of synctest, so their times are exact.
type fakeConn struct {
	from, until time.Time
	putErr      error
}

func stalling(after, length time.Duration) []conn {
	return []conn{fakeConn{from: time.Now().Add(after), until: time.Now().Add(after + length)}}
}

func (c fakeConn) get(ctx context.Context, _ string, _ kv.Consistency) error {
	delay := time.Millisecond
	if !time.Now().Before(c.from) {
		delay += max(0, time.Until(c.until))
	}
	wait.For(ctx, delay)
	return ctx.Err()
}

func (c fakeConn) put(ctx context.Context, key string, _ []byte) error {
	return errors.Join(c.get(ctx, key, kv.Linearizable), c.putErr)
}

func (fakeConn) close() {}

func gets(rate float64) Load {
	return Load{Keys: 10, Mix: Mix{Get: 1}, Clients: 1, Duration: 10 * time.Second, Rate: rate}
}

func near(got, want time.Duration) bool { return (got - want).Abs() <= want/50 }

func TestOpenLoopCountsTheWaitBehindAStall(t *testing.T) {
	// The stall delays 200 of 1000 requests by up to 2 s. The backlog then shrinks by 9 ms with each request, so the 100th
	// longest latency is 1.1 s. At the end of the run, the backlog is sent late.
	for _, after := range []time.Duration{3 * time.Second, 8 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			r := measure(t.Context(), stalling(after, 2*time.Second), gets(100), time.Minute)
			if r.Count != 1000 || r.Unsent != 0 || !near(r.P50, time.Millisecond) || !near(r.P90, 1100*time.Millisecond) || !near(r.Max, 2*time.Second) {
				t.Errorf("stall after %v: %+v", after, r)
			}
		})
	}
}

func TestClosedLoopSeesAStallOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := gets(0)
		var seen []int64
		l.Progress = func(p Progress) { seen = append(seen, (p.Count+1)/1000) }
		r := measure(t.Context(), stalling(3*time.Second, 2*time.Second), l, time.Minute)
		if r.Count != 8000 || r.PerSecond != 800 || !near(r.P999, time.Millisecond) || !near(r.Max, 2*time.Second) {
			t.Errorf("%+v", r)
		}
		if want := []int64{0, 1, 2, 3, 3, 3, 4, 5, 6, 7}; len(seen) < len(want) || !slices.Equal(seen[:len(want)], want) {
			t.Errorf("thousands of requests at each second: %v", seen)
		}
	})
}

func TestOpenLoopReportsUnsentRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := measure(t.Context(), stalling(0, 0), gets(2000), time.Second)
		if r.Count != 11_000 || r.Unsent != 9000 || r.PerSecond != 1000 {
			t.Errorf("%+v", r)
		}
	})
}

func TestRequestTimesOutAndTheClientGoesOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := measure(t.Context(), stalling(time.Second, 2500*time.Millisecond), gets(0), time.Second)
		if e, ok := errors.AsType[*kv.Error](r.FirstError); !ok || e.Code != kv.CodeTimeout || r.Errors != 2 || r.Count != 7500 {
			t.Errorf("%+v", r)
		}
	})
}

func TestFailuresAreNotThroughput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, full := gets(1000), errors.New("full")
		l.Mix, l.Clients = Mix{Put: 1, Get: 3}, 4
		r := measure(t.Context(), []conn{fakeConn{putErr: full}}, l, time.Second)
		// The bounds are more than ten standard deviations from 2500.
		if puts := r.ByOp[Put]; puts.Count != 0 || puts.Errors < 2000 || puts.Errors > 3000 || r.Errors != puts.Errors ||
			r.Count != 10_000-r.Errors || r.PerSecond != float64(r.Count)/10 || !errors.Is(r.FirstError, full) {
			t.Errorf("%+v", r)
		}
	})
}

func TestInterruptWaitsForRequestsInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		r := measure(ctx, stalling(time.Second, 3*time.Second), gets(100), time.Minute)
		if r.Count != 101 || r.Errors != 0 || r.Unsent != 0 || !near(r.Took, 4*time.Second) {
			t.Errorf("%+v", r)
		}
	})
}

func TestHistogramIsCloseToExactQuantiles(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	var h Histogram
	all := make([]time.Duration, 1000)
	for i := range all {
		all[i] = time.Duration(rng.Int64() >> rng.IntN(63))
		h.Add(all[i])
	}
	slices.Sort(all)
	for i, want := range all {
		if got := h.Quantile((float64(i) + 0.5) / 1000); got < want || got-want > want>>precision {
			t.Fatalf("duration %d of 1000 is %d, but the histogram has %d", i+1, want, got)
		}
	}
}

func TestParseMix(t *testing.T) {
	for text, want := range map[string]Mix{
		"put=50,get=50": {50, 50}, "get": {Get: 1}, " GET = 9, put=0": {Get: 9},
		"": {}, "put=0": {}, "put=-1": {}, "put=1,put=2": {}, "scan=1": {}, "put=x": {}, "put=9999999999": {},
	} {
		if got, err := ParseMix(text); (err != nil) != (want == Mix{}) || err == nil && got != want {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
}
