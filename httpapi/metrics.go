package httpapi

import (
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// metrics are this package's metrics. Their labels are routes and methods of the route table, never text that a client
// can choose.
type metrics struct {
	latency *prometheus.HistogramVec
	panics  prometheus.Counter
}

func newMetrics(s *Server) *metrics {
	used := func(name, help string, read func() int64) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return float64(read()) })
	}
	m := &metrics{
		latency: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "sett_http_request_seconds",
			Help:    "Time from a request's headers to the end of its response, in seconds, by route, method and status class.",
			Buckets: []float64{.0002, .0005, .001, .002, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30},
		}, []string{"route", "method", "status"}),
		panics: prometheus.NewCounter(prometheus.CounterOpts{Name: "sett_http_panics_total", Help: "Handlers that panicked; each is a bug."}),
	}
	b := s.gate.Budget
	s.cfg.Metrics.MustRegister(m.latency, m.panics,
		used("sett_http_connections", "Open client connections.", s.gate.Conns.Open),
		prometheus.NewCounterFunc(prometheus.CounterOpts{Name: "sett_http_connections_refused_total", Help: "Connections rejected because too many were open."},
			func() float64 { return float64(s.gate.Conns.Rejected()) }),
		used("sett_http_inflight_bytes", "Bytes of bodies and proposals in flight, bounded by max-inflight-bytes.", b.Requests.Used),
		used("sett_http_requests_serving", "Requests being served, without watches.", s.gate.Serving),
		used("sett_http_watches", "Open watches.", s.gate.Watches.Used),
		used("sett_waiting_bytes", "Bytes that connections, watches and waiting requests hold.", s.gate.Conns.Waits.Used),
		used("sett_waiting_limit_bytes", "Value of sett_waiting_bytes from which further watches are rejected.",
			func() int64 { return s.gate.Conns.Waits.Max }),
		used("sett_response_bytes", "Bytes that responses to clients and to other nodes hold, bounded by shares of max-inflight-bytes.", b.ResponseBytes),
		used("sett_responses_waiting", "Responses, streams, watches, backups and restores that wait for memory.", func() int64 { return int64(b.Waiting()) }),
	)
	return m
}

func (m *metrics) observe(route, method string, status int, d time.Duration) {
	switch method {
	case "GET", "HEAD", "PUT", "POST", "DELETE", "OPTIONS", "PATCH":
	default:
		method = "other"
	}
	m.latency.WithLabelValues(route, method, strconv.Itoa(status/100)+"xx").Observe(d.Seconds())
}
