package consensus

import (
	"cmp"
	"io"
	"math"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/settkv/sett/internal/wait"
)

const (
	// baseInstallRate is the lowest rate of a snapshot without Config.InstallRate, in bytes a second.
	baseInstallRate = 32 << 20
	// paceWindow is the time for which a rate holds.
	paceWindow = 250 * time.Millisecond
	// usualWindows is the number of windows after which the usual latency is measured again. The load may have changed, or
	// the last measurement may have met a stall.
	usualWindows = 24
	// A snapshot counts as slowing requests down if their mean latency exceeds tolerance times the usual latency, plus
	// toleranceSeconds. On a busy machine, windows at the same rate differ by nearly that much.
	tolerance, toleranceSeconds = 2, 0.0005
	// Up to pollReads reads in a window are the nodes' own trials, probes and polls, unless they take a fifth of it.
	pollReads = 25
	// installPause is the time between two checks whether more of a snapshot may be sent.
	installPause = 10 * time.Millisecond
)

// latencyMeter is a histogram of latencies whose totals can be read cheaply.
type latencyMeter struct {
	prometheus.Histogram
	count, micros atomic.Uint64
}

// Observe records the latency of one request.
func (m *latencyMeter) Observe(seconds float64) {
	m.Histogram.Observe(seconds)
	m.micros.Add(uint64(seconds * 1e6))
	m.count.Add(1)
}

// latencies is a number of requests and the sum of their latencies.
type latencies struct{ count, micros uint64 }

// traffic is the totals of the cluster's writes and of its linearizable reads. They are kept apart, because a change of
// their mix would look like a change of latency.
type traffic [2]latencies

func (m *metrics) traffic() (t traffic) {
	for i, meter := range []*latencyMeter{m.proposeSeconds, m.readSeconds} {
		t[i] = latencies{meter.count.Load(), meter.micros.Load()}
	}
	return t
}

// governor chooses the rate of a snapshot, window by window. It sets no limit while there are no requests, adds an
// eighth while requests are within the tolerance, and halves it otherwise.
type governor struct {
	rate float64 // of this window, in bytes a second
	seen traffic // at the start of this window
	// usual is the mean latency of each kind of request at baseInstallRate, in seconds. It is 0 until it was measured.
	usual [len(traffic{})]float64
	// age counts the windows with requests since the governor last dropped to baseInstallRate to measure usual.
	age int
	// resume is the rate that such a measurement has interrupted, or 0.
	resume float64
}

// adjust ends a window and sets the rate for the next one. reached is the rate at which the snapshot was actually sent.
// waiting reports whether writes are in flight.
func (g *governor) adjust(now traffic, reached float64, waiting bool) {
	if now[1].count-g.seen[1].count <= pollReads && now[1].micros-g.seen[1].micros < uint64(paceWindow.Microseconds()/5) {
		g.seen[1] = now[1]
	}
	idle, suffers := now == g.seen, waiting && now[0] == g.seen[0]
	for i := range now {
		count := now[i].count - g.seen[i].count
		if count == 0 {
			continue
		}
		mean := float64(now[i].micros-g.seen[i].micros) / 1e6 / float64(count)
		if g.rate == baseInstallRate {
			g.usual[i] = mean
		}
		suffers = suffers || mean > g.usual[i]*tolerance+toleranceSeconds
	}
	g.seen = now
	if !idle {
		g.age++
	}
	// A rate far above what disks and network reach would take many windows to come down.
	next := min(g.rate, reached)
	switch {
	case suffers:
		next, g.resume = next/2, 0
	case g.resume > 0 && g.age == 1 && !idle:
		next = baseInstallRate // once more, because this window had requests that were queued at the higher rate
	case g.resume > 0:
		next, g.resume = g.resume, 0
	case idle:
		next = math.MaxInt64
	case g.age >= usualWindows:
		next, g.resume, g.age = baseInstallRate, next, 0
	default:
		next += next / 8
	}
	g.rate = max(next, baseInstallRate)
}

// pacedSnapshot limits the rate at which a snapshot is sent, so that clients' requests go on beside it. There is no limit
// while the cluster can't commit without the follower.
//
// The snapshot is sent at least twice as fast as the log grows, if disks and network can. Then the log that the follower
// needs afterwards is at most half as long as the snapshot, and one installation is enough.
type pacedSnapshot struct {
	io.Reader
	c          *Consensus
	to         raft.ServerID
	startBytes uint64 // meteredLogs.bytes at the start
	sent       float64
	governor   governor

	// The window began at began, when sentBefore bytes were sent and dueBefore were allowed.
	began                 time.Time
	sentBefore, dueBefore float64
}

// pace returns data, limited for server to. startBytes is meteredLogs.bytes when the snapshot was opened.
func (c *Consensus) pace(data io.Reader, to raft.ServerID, startBytes uint64) *pacedSnapshot {
	p := &pacedSnapshot{Reader: data, c: c, to: to, startBytes: startBytes, began: time.Now()}
	p.governor = governor{rate: float64(cmp.Or(c.cfg.InstallRate, baseInstallRate)), seen: c.metrics.traffic()}
	return p
}

func (p *pacedSnapshot) Read(b []byte) (int, error) {
	for p.sent > max(p.due(), 2*float64(p.c.logs.bytes.Load()-p.startBytes)) && !p.c.needs(p.to) {
		if !wait.For(p.c.ctx, installPause) {
			return 0, errStopping
		}
	}
	n, err := p.Reader.Read(b)
	p.sent += float64(n)
	return n, err
}

// due returns the number of bytes that the rates have allowed so far. It begins a new window if it is time.
func (p *pacedSnapshot) due() float64 {
	passed := time.Since(p.began)
	due := p.dueBefore + passed.Seconds()*p.governor.rate
	if p.c.cfg.InstallRate == 0 && passed >= paceWindow {
		p.governor.adjust(p.c.metrics.traffic(), (p.sent-p.sentBefore)/passed.Seconds(), p.c.queue.inflight.Load() > 0)
		// The new rate applies at once: an unused allowance would permit a burst, and an excess would cause a long pause.
		p.began, p.sentBefore, p.dueBefore = time.Now(), p.sent, p.sent
	}
	return due
}
