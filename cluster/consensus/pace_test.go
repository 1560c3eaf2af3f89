package consensus

import (
	"io"
	"testing"
	"time"
)

const mib = 1 << 20

// pacedLink is the source of an endless snapshot on a simulated machine that can send 400 MiB a second. After each MiB it
// calls clients with the recent rate in MiB a second.
type pacedLink struct {
	last    time.Time
	rate    float64
	clients func(rate float64)
}

func (l *pacedLink) Read(b []byte) (int, error) {
	<-time.After(time.Second / 400)
	l.rate += (1 - l.rate*time.Since(l.last).Seconds()) * 10 // a moving average over 100 ms
	l.last = time.Now()
	l.clients(l.rate)
	return len(b), nil
}

// TestInstallRateFollowsClients sends a snapshot for 5 s of simulated time beside one load, then for 30 s beside another, and
// checks the rate of the last 20 s.
func TestInstallRateFollowsClients(t *testing.T) {
	t.Parallel()
	type load func(c *Consensus, rate float64)
	idle := func(*Consensus, float64) {}
	// above returns a latency that grows once the rate exceeds limit.
	above := func(limit, rate float64) float64 { return 0.005 * max(1, rate*rate/limit/limit) }
	writes := func(limit float64) load {
		return func(c *Consensus, rate float64) { c.metrics.proposeSeconds.Observe(above(limit, rate)) }
	}
	reads := func(c *Consensus, rate float64) { c.metrics.readSeconds.Observe(above(20, rate)) }
	// every returns reads at an interval, whose latency grows with the rate from the given seconds on.
	every := func(interval time.Duration, seconds float64) load {
		var last time.Time
		return func(c *Consensus, rate float64) {
			if time.Since(last) >= interval {
				last = time.Now()
				c.metrics.readSeconds.Observe(seconds * max(1, rate/40))
			}
		}
	}
	// The latency of these writes has nothing to do with the snapshot.
	uneven := func(c *Consensus, _ float64) {
		c.metrics.proposeSeconds.Observe([]float64{0.010, 0.012, 0.018}[time.Now().UnixMilli()/300%3])
	}
	stuck := func(c *Consensus, _ float64) { c.queue.inflight.Store(1) }
	stall := func(c *Consensus, _ float64) { c.metrics.proposeSeconds.Observe(1) }
	for name, tt := range map[string]struct {
		fixed       uint64
		first, then load
		least, most float64 // MiB a second
	}{
		"idle":                      {0, idle, idle, 390, 400},
		"writes that don't suffer":  {0, idle, writes(1000), 340, 400},
		"writes that vary":          {0, uneven, uneven, 340, 400},
		"writes that suffer":        {0, idle, writes(20), 31, 55},
		"reads that suffer":         {0, idle, reads, 31, 55},
		"polls":                     {0, idle, every(50*time.Millisecond, 0.0005), 390, 400},
		"a lone, distant reader":    {0, idle, every(50*time.Millisecond, 0.05), 31, 80},
		"writes that allow 150":     {0, writes(150), writes(150), 100, 175},
		"writes that never end":     {0, idle, stuck, 31, 33},
		"clients that have left":    {0, writes(20), idle, 390, 400},
		"a stall at the start":      {0, stall, writes(20), 31, 55},
		"a fixed rate, idle":        {8 * mib, idle, idle, 7.9, 8.1},
		"a fixed rate, with writes": {200 * mib, idle, writes(20), 199, 201},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simulate(t, func(t *testing.T) {
				c := newCluster(t, 1, func(_ string, cfg *Config) { cfg.InstallRate = tt.fixed }).leader().c
				defer c.queue.inflight.Store(0)
				link := &pacedLink{last: time.Now()}
				p, buf := c.pace(link, "", c.logs.bytes.Load()), make([]byte, mib)
				send := func(beside load, d time.Duration) (rate float64) {
					link.clients = func(rate float64) { beside(c, rate) }
					for end := time.Now().Add(d); time.Now().Before(end); rate += 1 / d.Seconds() {
						if _, err := io.ReadFull(p, buf); err != nil {
							t.Fatal(err)
						}
					}
					return rate
				}
				send(tt.first, 5*time.Second)
				send(tt.then, 10*time.Second)
				if got := send(tt.then, 20*time.Second); got < tt.least || got > tt.most+0.1 {
					t.Errorf("%.1f MiB a second, want %v to %v", got, tt.least, tt.most)
				}
			})
		})
	}
}
