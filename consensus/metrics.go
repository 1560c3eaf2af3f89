package consensus

import (
	"fmt"

	"github.com/prometheus/client_golang/prometheus"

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
	collectors     []prometheus.Collector
}

func newMetrics(c *Consensus) *metrics {
	m := &metrics{proposeSeconds: new(latencyMeter), readSeconds: new(latencyMeter)}
	histogram := func(name, help string, start float64, n int) prometheus.Histogram {
		h := prometheus.NewHistogram(prometheus.HistogramOpts{
			Namespace: "sett", Subsystem: "raft", Name: name, Help: help,
			Buckets: prometheus.ExponentialBuckets(start, 2, n),
		})
		m.collectors = append(m.collectors, h)
		return h
	}
	counter := func(name, help, label string) *prometheus.CounterVec {
		v := prometheus.NewCounterVec(prometheus.CounterOpts{Namespace: "sett", Subsystem: "raft", Name: name, Help: help}, []string{label})
		m.collectors = append(m.collectors, v)
		return v
	}
	gauge := func(name, help string, value func() float64) {
		m.collectors = append(m.collectors, prometheus.NewGaugeFunc(
			prometheus.GaugeOpts{Namespace: "sett", Subsystem: "raft", Name: name, Help: help}, value))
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

// register exports the metrics. c.raft must be set, because the gauges read it.
func (m *metrics) register(reg prometheus.Registerer) error {
	if reg == nil {
		return nil
	}
	for i, col := range m.collectors {
		if err := reg.Register(col); err != nil {
			for _, done := range m.collectors[:i] {
				reg.Unregister(done)
			}
			return fmt.Errorf("register metrics: %w", err)
		}
	}
	return nil
}

func (m *metrics) unregister(reg prometheus.Registerer) {
	if reg == nil {
		return
	}
	for _, col := range m.collectors {
		reg.Unregister(col)
	}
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
