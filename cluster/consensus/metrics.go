package consensus

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/settkv/sett/kv"
)

// metrics holds the package's metrics. They are always counted, and exported if there is a Registerer.
type metrics struct {
	proposals      *prometheus.CounterVec
	proposeSeconds *latencyMeter
	batchCommands  prometheus.Histogram
	batchBytes     prometheus.Histogram
	readRounds     *prometheus.CounterVec
	readsPerRound  prometheus.Histogram
	readSeconds    *latencyMeter
	// all has all of them, so that they are exported together or not at all.
	all *prometheus.Registry
}

func newMetrics(c *Consensus) *metrics {
	m := &metrics{proposeSeconds: new(latencyMeter), readSeconds: new(latencyMeter), all: prometheus.NewRegistry()}
	const prefix = "sett_raft_"
	factory := promauto.With(m.all)
	histogram := func(name, help string, start float64, n int) prometheus.Histogram {
		buckets := prometheus.ExponentialBuckets(start, 2, n)
		return factory.NewHistogram(prometheus.HistogramOpts{Name: prefix + name, Help: help, Buckets: buckets})
	}
	counter := func(name, help, label string) *prometheus.CounterVec {
		return factory.NewCounterVec(prometheus.CounterOpts{Name: prefix + name, Help: help}, []string{label})
	}
	gauge := func(name, help string, value func() float64) {
		factory.NewGaugeFunc(prometheus.GaugeOpts{Name: prefix + name, Help: help}, value)
	}
	m.proposals = counter("proposals_total",
		"Commands proposed on this node, by outcome: applied, not-applied or unknown.", "outcome")
	m.proposeSeconds.Histogram = histogram("propose_seconds",
		"Time from the proposal of a command to the state machine's result, in seconds; applied commands only.", 0.0001, 18)
	m.batchCommands = histogram("entry_commands", "Commands that shared one entry.", 1, 12)
	m.batchBytes = histogram("entry_bytes", "Size of one entry with the commands that share it, in bytes.", 64, 13)
	m.readRounds = counter("read_rounds_total",
		"Rounds of messages that confirm the leader for linearizable reads, by result: confirmed or failed.", "result")
	m.readsPerRound = histogram("read_round_readers", "Readers that shared one round.", 1, 12)
	m.readSeconds.Histogram = histogram("read_index_seconds", "Time until a quorum confirmed the leader for a linearizable read, in seconds.", 0.0001, 18)
	gauge("last_index", "Index of the last entry of this node's log.", func() float64 { return float64(c.LastIndex()) })
	gauge("inflight_bytes",
		"Size of the proposed commands that have no result yet, in bytes.", func() float64 { return float64(c.queue.inflight.Load()) })
	return m
}

func (m *metrics) proposed(err error) {
	outcome := "applied"
	if err != nil {
		outcome = string(kv.AsError(err).Outcome)
	}
	m.proposals.WithLabelValues(outcome).Inc()
}

func (m *metrics) round(readers int, err error) {
	result := "confirmed"
	if err != nil {
		result = "failed"
	}
	m.readRounds.WithLabelValues(result).Inc()
	m.readsPerRound.Observe(float64(readers))
}
