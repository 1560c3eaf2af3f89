package node

import (
	"context"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/kv"
)

// comparisonAge is how long the metric repeats a comparison of the members, so that frequent scrapes cause no traffic.
const comparisonAge = 30 * time.Second

// findingMetric is the prometheus.Collector of sett_findings.
type findingMetric struct {
	n    *Node
	desc *prometheus.Desc

	mu         sync.Mutex
	comparedAt time.Time
	compared   []kv.Finding
}

func (n *Node) registerFindings() {
	n.metrics.registry.MustRegister(&findingMetric{n: n, desc: prometheus.NewDesc("sett_findings",
		"Findings of this node, by code and severity. The leader adds those that it finds by asking all members.",
		[]string{"code", "gravity"}, nil)})
}

func (m *findingMetric) Describe(out chan<- *prometheus.Desc) { out <- m.desc }

func (m *findingMetric) Collect(out chan<- prometheus.Metric) {
	counts := map[kv.FindingCode]float64{}
	for _, f := range health.Merge(m.n.findings(), m.betweenMembers()) {
		counts[f.Code]++
	}
	for code, gravity := range health.Codes() {
		out <- prometheus.MustNewConstMetric(m.desc, prometheus.GaugeValue, counts[code], string(code), string(gravity))
	}
}

// betweenMembers compares the members if this node leads. It takes at most cluster.ReportTimeout.
func (m *findingMetric) betweenMembers() []kv.Finding {
	if _, leads := m.n.consensus.Ready(); !leads {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if time.Since(m.comparedAt) >= comparisonAge {
		ctx, cancel := context.WithTimeout(context.Background(), cluster.ReportTimeout)
		defer cancel()
		reports := m.n.cluster.ReportsWithLinks(ctx)
		m.compared = health.Between(kv.ClusterHealth{Nodes: reports, Margin: new(m.n.cluster.MarginOf(reports))})
		m.comparedAt = time.Now()
	}
	return m.compared
}
