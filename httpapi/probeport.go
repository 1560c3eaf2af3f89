package httpapi

import (
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"

	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/httpapi/listener"
	"github.com/settkv/sett/internal/network"
	"github.com/settkv/sett/kv"
)

// The limits of a ProbeServer. Its connections don't count for max-connections.
const (
	maxProbeConns       = 64
	maxProbeHeaderBytes = 16 << 10
	maxProbeScrapes     = 4
)

// Probed is a node as a ProbeServer shows it at one moment.
type Probed struct {
	ID      string
	Health  gate.Health
	Metrics prometheus.Gatherer
}

// ProbeServer serves /livez, /readyz, /healthz and /metrics, and nothing else, in plain HTTP and without a token. It needs
// neither a gate nor a store, so it can run while a node starts and stops.
type ProbeServer struct {
	node     func() *Probed
	metrics  http.Handler
	listener *listener.Listener
	http     *http.Server
}

// NewProbeServer creates a server for the connections of l. It calls node for each request. The caller must call Serve.
func NewProbeServer(l net.Listener, node func() *Probed, log *slog.Logger) *ProbeServer {
	gather := prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) { return node().Metrics.Gather() })
	opts := promhttp.HandlerOpts{EnableOpenMetrics: true, MaxRequestsInFlight: maxProbeScrapes}
	s := &ProbeServer{node: node, metrics: promhttp.HandlerFor(gather, opts)}
	unlimited := func(net.Addr) (func(), *kv.Error) { return func() {}, nil }
	s.listener = &listener.Listener{
		Listener: l, Pool: listener.NewPool(listener.Config{MaxConns: maxProbeConns, Connect: unlimited, Logger: log}),
		Reject: writeRejection, Overflow: overflow(s.respondWhenFull), Stopping: func() bool { return false },
	}
	s.http = &http.Server{
		Handler: http.HandlerFunc(s.serve), MaxHeaderBytes: maxProbeHeaderBytes, ConnState: listener.NoteState,
		ReadHeaderTimeout: listener.DefaultHeaderTimeout, ReadTimeout: listener.DefaultProgressTimeout, WriteTimeout: listener.DefaultProgressTimeout,
		DisableGeneralOptionsHandler: true, ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug),
	}
	s.http.SetKeepAlivesEnabled(false) // idle connections must not fill the few slots
	return s
}

// Serve accepts connections until Close is called, and then returns nil. It closes the listener.
func (s *ProbeServer) Serve() error { return serveUntilClosed(s.http, s.listener) }

// Close closes all connections, and makes Serve return.
func (s *ProbeServer) Close() error { return s.http.Close() }

func (s *ProbeServer) serve(w http.ResponseWriter, r *http.Request) {
	maps.Copy(w.Header(), protection)
	node := s.node()
	if network.AsksForSign([]byte(r.Method)) {
		w.Header().Set(headerNode, node.ID) // so that a joining node knows that this is a port of Sett
	}
	respond := node.probe(r)
	switch {
	case respond == nil && r.URL.EscapedPath() != "/metrics":
		// This is not a problem document, because a client would take not-found for a missing key.
		http.Error(w, "this port (probe-addr) serves only /livez, /readyz, /healthz and /metrics; the API is on http-addr", http.StatusNotFound)
	case !isRead(r):
		w.Header().Set("Allow", "GET, HEAD")
		http.Error(w, "use GET or HEAD", http.StatusMethodNotAllowed)
	case respond == nil:
		s.metrics.ServeHTTP(w, r)
	default:
		resp := respond()
		defer resp.Body.Close()
		maps.Copy(w.Header(), resp.Header)
		w.WriteHeader(resp.StatusCode)
		_, _ = io.Copy(w, resp.Body) // an error means that the client is gone
	}
}

// probe returns the function that responds to r, or nil if r is not a probe.
func (p *Probed) probe(r *http.Request) func() *http.Response {
	if gate.IsEtcdProbe(r.URL) {
		return func() *http.Response {
			text, ok := gate.EtcdProbe(p.Health, r.URL)
			if !ok {
				return lastResponse(http.StatusServiceUnavailable, plainText, []byte(text))
			}
			return lastResponse(http.StatusOK, plainText, []byte(text))
		}
	}
	if checks := probeChecks(p.Health, r); checks != nil {
		return func() *http.Response { return probeResponse(r, p.ID, checks()) }
	}
	return nil
}

// respondWhenFull serves the probes beyond maxProbeConns, except the one that waits.
func (s *ProbeServer) respondWhenFull(r *http.Request, _ *kv.Error) *http.Response {
	if respond := s.node().probe(r); respond != nil && isRead(r) && !r.URL.Query().Has("quorum") {
		return respond()
	}
	return problemResponse(kv.Errorf(kv.CodeOverloaded, "probe-addr has %d open connections, which is its limit; retry", maxProbeConns))
}
