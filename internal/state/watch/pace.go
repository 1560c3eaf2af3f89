package watch

import (
	"runtime/metrics"
	"slices"
	"sync"
	"time"

	"github.com/settkv/sett/kv"
)

const (
	// crowd is the number of watchers up to which none is paced.
	crowd = 16
	// pacePeriod is the interval at which the pace is adjusted. shortOfCPU is the time that goroutines wait for a
	// CPU from which on the pace is lowered.
	pacePeriod = 100 * time.Millisecond
	shortOfCPU = 150 * time.Microsecond
	// The bounds of the pace, in bytes of events per second.
	minPace = 4 << 20
	maxPace = 256 << 20
	// batchCost is the cost of a batch besides its bytes, and diskCost the extra cost of an event that was read from
	// disk. Both are in bytes.
	batchCost = 4 << 10
	diskCost  = 8 << 10
)

// pacer limits the rate at which more than crowd watchers receive events, so that writes keep enough CPU time. A
// thousand watchers of a busy prefix receive a thousand times the bytes that are written. The watchers queue. The first
// in the queue waits for as long as the cost of its last batch takes at the current pace. A watcher keeps its place when it
// reports progress, or when a call of Next is interrupted.
type pacer struct {
	mu       sync.Mutex // taken before Hub.mu
	queue    []turn     // a timer runs for the first
	pace     float64    // bytes per second
	adjusted time.Time
	// waits counts how often a goroutine has waited for a CPU, and longWaits how often for more than shortOfCPU.
	waits, longWaits uint64
}

// turn is a place in the queue, with the cost that no timer has covered yet.
type turn struct {
	w    *Watcher
	cost int
}

// join queues w, and wakes it when it has waited for cost.
func (p *pacer) join(w *Watcher, cost int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	w.queued.Store(true)
	if p.queue = append(p.queue, turn{w, cost}); len(p.queue) == 1 {
		p.startLocked()
	}
}

// turns returns a copy of the queue.
func (p *pacer) turns() []turn {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.queue)
}

// startLocked starts a timer for the first turn. It runs for pacePeriod at most, so that a long turn follows the pace.
func (p *pacer) startLocked() {
	pace, first := p.adjustLocked(), &p.queue[0]
	cost := min(first.cost, int(pace*pacePeriod.Seconds()))
	first.cost -= cost
	time.AfterFunc(time.Duration(float64(cost)/pace*float64(time.Second)), p.advance)
}

// advance runs when the timer of the first turn fires. If the turn's cost is covered, it wakes the watcher. Otherwise
// it moves the turn to the end of the queue, so that cheap turns don't wait for the whole of an expensive one. It then
// drops the turns of closed watchers from the front.
func (p *pacer) advance() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if first := p.queue[0]; first.cost > 0 {
		p.queue = append(p.queue, first)
	} else {
		first.w.queued.Store(false)
		signal(first.w.wake)
		first.w.Rouse()
	}
	for more := true; more; more = len(p.queue) > 0 && !p.queue[0].w.queued.Load() {
		p.queue[0] = turn{}
		p.queue = p.queue[1:]
	}
	if len(p.queue) > 0 {
		p.startLocked()
	}
}

// adjustLocked returns the pace. Once per pacePeriod it divides the pace by four if goroutines have to wait for a CPU,
// and else raises it by about a sixteenth.
func (p *pacer) adjustLocked() float64 {
	if time.Since(p.adjusted) < pacePeriod {
		return p.pace
	}
	p.adjusted = time.Now()
	if p.shortOfCPULocked() {
		p.pace = max(minPace, p.pace/4)
	} else {
		p.pace = min(maxPace, p.pace*17/16+minPace/16)
	}
	return p.pace
}

// shortOfCPULocked reports whether more than a quarter of the waits for a CPU since the last call were long.
func (p *pacer) shortOfCPULocked() bool {
	sample := []metrics.Sample{{Name: "/sched/latencies:seconds"}}
	metrics.Read(sample)
	if sample[0].Value.Kind() != metrics.KindFloat64Histogram {
		return false
	}
	var waits, long uint64
	h := sample[0].Value.Float64Histogram()
	for i, n := range h.Counts {
		waits += n
		if h.Buckets[i] > shortOfCPU.Seconds() {
			long += n
		}
	}
	short := p.waits > 0 && 4*(long-p.longWaits) > waits-p.waits
	p.waits, p.longWaits = waits, long
	return short
}

// batchPrice returns the cost of a batch for the pacer, in bytes.
func batchPrice(events []*kv.Event, fromDisk bool) int {
	n := batchCost
	for _, e := range events {
		n += eventBytes(e)
	}
	if fromDisk {
		n += diskCost * len(events)
	}
	return n
}
