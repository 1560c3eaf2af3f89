package bench

import (
	"context"
	"math"
	"math/bits"
	"sync"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/internal/wait"
)

// Stats describes the requests of one kind, or all. Count, PerSecond and the latencies cover those that succeeded.
type Stats struct {
	Count, Errors                  int64
	PerSecond                      float64
	Mean, P50, P90, P99, P999, Max time.Duration
}

// Result is the result of a Run.
type Result struct {
	// Stats covers all requests, and ByOp those of each Op.
	Stats
	ByOp [opCount]Stats
	// Took is the time until the last response.
	Took time.Duration
	// Unsent is the number of requests of an open loop that still waited for a client Target.Timeout after the end.
	Unsent int64
	// FirstError is the error of the first request that failed.
	FirstError error
}

// Run connects the clients, sends the load and returns its figures. A get of an absent key counts as a failed request. If
// ctx ends, Run waits for the requests in flight and returns the figures so far. It returns an error only if a client can't connect.
func Run(ctx context.Context, t Target, l Load) (Result, error) {
	conns, err := t.connect(ctx, l)
	if err != nil {
		return Result{}, err
	}
	defer closeAll(conns)
	return measure(ctx, conns, l, t.timeout()), nil
}

// errorPause keeps a client of a closed loop from spinning on a node that refuses connections.
const errorPause = 10 * time.Millisecond

type tally struct {
	latencies  Histogram
	errors     atomic.Int64
	firstError atomic.Pointer[error]
}

func (t *tally) add(latency time.Duration, err error) {
	if err != nil {
		t.firstError.CompareAndSwap(nil, new(err))
		t.errors.Add(1)
	} else {
		t.latencies.Add(latency)
	}
}

func (t *tally) stats(took time.Duration) Stats {
	h := &t.latencies
	return Stats{
		Count: h.Count(), Errors: t.errors.Load(), PerSecond: float64(h.Count()) / max(took, 1).Seconds(),
		Mean: h.mean(), P50: h.Quantile(0.5), P90: h.Quantile(0.9), P99: h.Quantile(0.99), P999: h.Quantile(0.999), Max: h.Quantile(1),
	}
}

// run is the state that the clients of one measurement share.
type run struct {
	Load
	timeout time.Duration
	began   time.Time
	// planned is the number of requests of an open loop, and claimed the number that clients have taken.
	planned int64
	claimed atomic.Int64

	all  tally
	byOp [opCount]tally
}

func measure(ctx context.Context, conns []conn, l Load, timeout time.Duration) Result {
	r := &run{Load: l, timeout: timeout, planned: int64(math.Ceil(l.Rate * l.Duration.Seconds()))}
	if l.Progress != nil {
		l.Progress(Progress{})
	}
	r.began = time.Now()
	var clients, reporter sync.WaitGroup
	for i := range l.Clients {
		clients.Go(func() { r.client(ctx, conns[i%len(conns)]) })
	}
	running, stop := context.WithCancel(ctx)
	reporter.Go(func() {
		for l.Progress != nil && wait.For(running, time.Second) {
			l.Progress(Progress{time.Since(r.began), r.all.latencies.Count(), r.all.errors.Load()})
		}
	})
	clients.Wait()
	res := Result{Took: time.Since(r.began)}
	stop()
	reporter.Wait()
	if l.Rate > 0 && ctx.Err() == nil {
		res.Took = max(res.Took, l.Duration) // the last request is due before the end
		res.Unsent = max(0, r.planned-r.claimed.Load())
	}
	res.Stats = r.all.stats(res.Took)
	for op := range res.ByOp {
		res.ByOp[op] = r.byOp[op].stats(res.Took)
	}
	if err := r.all.firstError.Load(); err != nil {
		res.FirstError = *err
	}
	return res
}

// next blocks until a client's next request is due, and returns the time from which its latency counts. ok is false at the end.
func (r *run) next(ctx context.Context) (due time.Time, ok bool) {
	now := time.Now()
	over := now.Sub(r.began) - r.Duration
	if r.Rate == 0 {
		return now, over < 0 && ctx.Err() == nil
	}
	// The backlog is still sent after the end. Otherwise a stall near the end would hide the requests that it delayed.
	if over >= r.timeout || ctx.Err() != nil {
		return now, false
	}
	i := r.claimed.Add(1) - 1
	due = r.began.Add(time.Duration(float64(i) * float64(time.Second) / r.Rate))
	return due, i < r.planned && (!due.After(now) || wait.For(ctx, due.Sub(now)))
}

func (r *run) client(ctx context.Context, c conn) {
	rng := newRand()
	dog := watchdog{timeout: r.timeout}
	for {
		op, key := r.Mix.pick(rng), r.Key(rng.IntN(r.Keys))
		var value []byte
		if op == Put {
			value = Letters(rng, r.ValueBytes)
		}
		due, ok := r.next(ctx)
		if !ok {
			return
		}
		err := dog.do(func(ctx context.Context) error {
			if op == Put {
				return c.put(ctx, key, value)
			}
			return c.get(ctx, key, r.Consistency)
		})
		latency := time.Since(due)
		r.all.add(latency, err)
		r.byOp[op].add(latency, err)
		if err != nil && r.Rate == 0 {
			wait.For(ctx, errorPause)
		}
	}
}

// precision is the number of bits after the leading one that a histogram keeps of a duration. Its error is below 0.4 %.
const precision = 8

// Histogram counts durations in constant memory. It is safe for concurrent use.
type Histogram struct {
	buckets         [(64 - precision) << precision]atomic.Int64
	count, sum, max atomic.Int64
}

// Count returns the number of durations.
func (h *Histogram) Count() int64 { return h.count.Load() }

// Add counts a duration.
func (h *Histogram) Add(d time.Duration) {
	n := max(0, int64(d))
	shift := max(0, bits.Len64(uint64(n))-precision-1)
	h.buckets[shift<<precision+int(n>>shift)].Add(1)
	h.count.Add(1)
	h.sum.Add(d.Microseconds()) // nanoseconds would overflow within days
	for old := h.max.Load(); n > old && !h.max.CompareAndSwap(old, n); {
		old = h.max.Load()
	}
}

// Quantile returns a duration that a fraction q of the durations did not exceed, or 0 if there are none.
func (h *Histogram) Quantile(q float64) time.Duration {
	left := int64(math.Ceil(q * float64(h.count.Load())))
	for i := range h.buckets {
		if left -= h.buckets[i].Load(); left <= 0 {
			shift := max(0, i>>precision-1)
			return time.Duration(min(int64(i-shift<<precision+1)<<shift-1, h.max.Load()))
		}
	}
	return time.Duration(h.max.Load())
}

func (h *Histogram) mean() time.Duration {
	return time.Duration(h.sum.Load()/max(1, h.count.Load())) * time.Microsecond
}
