package etcdapi

import (
	"context"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// counts has the server's counters. A request only adds to them, and a scrape converts them to etcd's metrics.
type counts struct {
	received, sent  atomic.Uint64 // bytes
	pending, failed atomic.Int64  // writes
	// requests has the unary calls and the streams, by the minor version of the client's API 3. The last one is for all others.
	requests [2][11]atomic.Uint64
	seconds  *prometheus.HistogramVec // nil without Options.Histograms
}

// callCounts counts the calls of one method.
type callCounts struct {
	labels  []string // the values of callLabels
	started atomic.Uint64
	handled [codes.Unauthenticated + 1]atomic.Uint64
}

var callLabels = []string{"grpc_type", "grpc_service", "grpc_method"}

func newCallCounts(service string, d *grpc.StreamDesc) *callCounts {
	kind := "unary"
	if d.ClientStreams {
		kind = "bidi_stream"
	} else if d.ServerStreams {
		kind = "server_stream"
	}
	return &callCounts{labels: []string{kind, service, d.StreamName}}
}

// serveCounted is serve, and counts the call. As in etcd, the calls of the gateway count as those of gRPC.
func (s *Server) serveCounted(ctx context.Context, x *exchange) error {
	c := x.method.counts
	if c == nil {
		return s.serve(ctx, x)
	}
	byVersion := &s.counts.requests[0]
	if x.method.streams {
		byVersion = &s.counts.requests[1]
	}
	minor := len(byVersion) - 1
	if v := x.apiVersion; len(v) == len("3.7") && strings.HasPrefix(v, "3.") {
		minor = min(minor, int(v[2]-'0'))
	}
	byVersion[minor].Add(1)
	c.started.Add(1)
	if s.counts.seconds != nil {
		defer func(start time.Time) {
			s.counts.seconds.WithLabelValues(c.labels...).Observe(time.Since(start).Seconds())
		}(time.Now())
	}
	err := s.serve(ctx, x)
	c.handled[min(status.Code(err), codes.Unauthenticated)].Add(1)
	return err
}

// registerMetrics registers the metrics of etcd that describe the API and the size of the data.
func (s *Server) registerMetrics() {
	if s.cfg.Options.Histograms {
		s.counts.seconds = prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "grpc_server_handling_seconds", Help: "Duration of calls."}, callLabels)
		s.cfg.Metrics.MustRegister(s.counts.seconds)
	}
	s.cfg.Metrics.MustRegister(Scraper(func(p Page) {
		p.Gauge("etcd_server_version", "The version of etcd that this node reports.", 1, "server_version", serverVersion)
		p.Gauge("etcd_cluster_version", "The version of etcd that the cluster reports.", 1, "cluster_version", strings.TrimSuffix(clusterVersion, ".0"))
		p.Gauge("etcd_server_proposals_pending", "Writes of keys that this node has received and not completed.", float64(s.counts.pending.Load()))
		p.Counter("etcd_server_proposals_failed_total", "Writes of keys that found no leader or timed out.", float64(s.counts.failed.Load()))
		p.Counter("etcd_network_client_grpc_received_bytes_total", "Bytes received on etcd-addr.", float64(s.counts.received.Load()))
		p.Counter("etcd_network_client_grpc_sent_bytes_total", "Bytes sent on etcd-addr.", float64(s.counts.sent.Load()))
		p.Gauge("etcd_debugging_mvcc_watcher_total", "Open watches.", float64(s.gate.Watches.Used()))
		size, quota := s.sizes(s.cfg.Store.Status().Disk)
		p.Gauge("etcd_mvcc_db_total_size_in_bytes", "Size of the data.", float64(size))
		p.Gauge("etcd_mvcc_db_total_size_in_use_in_bytes", "Size of the data. Defragmenting would free none of it.", float64(size))
		p.Gauge("etcd_server_quota_backend_bytes", "Size of the data at which the quota is reached or the disk is full.", float64(quota))
		s.scrapeCalls(p)
	}))
}

func (s *Server) scrapeCalls(p Page) {
	for i, kind := range [...]string{"unary", "stream"} {
		for minor := range s.counts.requests[i] {
			version := "unknown"
			if minor < len(s.counts.requests[i])-1 {
				version = "3." + strconv.Itoa(minor)
			}
			if n := s.counts.requests[i][minor].Load(); n > 0 {
				p.Counter("etcd_server_client_requests_total", "Calls, by the client's version.", float64(n), "type", kind, "client_api_version", version)
			}
		}
	}
	started := prometheus.NewDesc("grpc_server_started_total", "Calls that have begun.", callLabels, nil)
	handled := prometheus.NewDesc("grpc_server_handled_total", "Calls that have ended.", append([]string{"grpc_code"}, callLabels...), nil)
	for _, m := range s.methods {
		c, ended := m.counts, uint64(0)
		for code := range c.handled { // also those with 0, or Prometheus would miss the first increase
			n := c.handled[code].Load()
			ended += n
			p <- prometheus.MustNewConstMetric(handled, prometheus.CounterValue, float64(n), append([]string{codes.Code(code).String()}, c.labels...)...)
		}
		begun := c.started.Load()
		p <- prometheus.MustNewConstMetric(started, prometheus.CounterValue, float64(begun), c.labels...)
		if m.Route == watchRoute {
			p.Gauge("etcd_debugging_mvcc_watch_stream_total", "Open streams of watches.", float64(begun-ended))
		}
	}
}

// MemberLabel returns the id of a server as etcd's metrics spell it.
func (s *Server) MemberLabel(serverID string) string {
	return strconv.FormatUint(s.memberID(serverID), 16)
}

// Scraper is a prometheus.Collector that reads its values at each scrape.
type Scraper func(Page)

// Describe implements prometheus.Collector. It describes nothing, because the series vary.
func (Scraper) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (f Scraper) Collect(to chan<- prometheus.Metric) { f(to) }

// Page takes the series of one scrape. The labels of its methods are pairs of a name and a value.
type Page chan<- prometheus.Metric

// Gauge adds a gauge.
func (p Page) Gauge(name, help string, value float64, labels ...string) {
	p <- prometheus.MustNewConstMetric(newDesc(name, help, labels), prometheus.GaugeValue, value)
}

// Counter adds a counter.
func (p Page) Counter(name, help string, value float64, labels ...string) {
	p <- prometheus.MustNewConstMetric(newDesc(name, help, labels), prometheus.CounterValue, value)
}

// Histogram adds a copy of h, which must be a prometheus.Histogram, under another name.
func (p Page) Histogram(name, help string, h prometheus.Observer, labels ...string) {
	var read dto.Metric
	if m, ok := h.(prometheus.Metric); !ok || m.Write(&read) != nil {
		return
	}
	buckets := map[float64]uint64{}
	for _, b := range read.GetHistogram().GetBucket() {
		buckets[b.GetUpperBound()] = b.GetCumulativeCount()
	}
	p <- prometheus.MustNewConstHistogram(newDesc(name, help, labels), read.GetHistogram().GetSampleCount(), read.GetHistogram().GetSampleSum(), buckets)
}

func newDesc(name, help string, pairs []string) *prometheus.Desc {
	labels := prometheus.Labels{}
	for i := 0; i < len(pairs); i += 2 {
		labels[pairs[i]] = pairs[i+1]
	}
	return prometheus.NewDesc(name, help, nil, labels)
}
