package etcdapi

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"

	"github.com/prometheus/client_golang/prometheus/promhttp"
	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/kv"
)

// The versions of etcd that Sett reports. Clients choose features by them.
const (
	serverVersion  = "3.7.3"
	clusterVersion = "3.7.0"
)

// checksRoute is the page of all probes that name checks of etcd.
const checksRoute = "checks"

// newPages returns the methods of the paths that support GET.
func (s *Server) newPages() map[string]*method {
	pages := map[string]*method{}
	add := func(op gate.Operation, h http.HandlerFunc) {
		pages[op.Route] = &method{Operation: op, handle: func(st grpc.ServerStream) error {
			if j, ok := exchangeOf(st.Context()).ServerStream.(*jsonStream); ok {
				h(j, j.r)
			}
			return nil
		}}
	}
	add(gate.Operation{Route: "/version", Open: true}, func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprintf(w, `{"etcdserver":%q,"etcdcluster":%q,"storage":%[2]q}`, serverVersion, clusterVersion)
	})
	add(gate.Operation{Route: "/health", Probe: true}, func(w http.ResponseWriter, r *http.Request) {
		query, excluded := r.URL.Query(), []string{}
		if query.Get("serializable") == "true" {
			excluded = append(excluded, "leader", "caught-up", kv.CheckServing)
		}
		reason := gate.FirstFailure(gate.WithAlarms(s.WithQuota(s.cfg.Store.Ready()), query["exclude"]), excluded...)
		if reason != "" {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		text, _ := json.Marshal(reason) // a string always marshals
		_, _ = fmt.Fprintf(w, `{"health":"%t","reason":%s}`, reason == "", text)
	})
	add(gate.Operation{Route: checksRoute, Probe: true}, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		text, ok := gate.EtcdProbe(s.cfg.Store, r.URL)
		if !ok {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		_, _ = io.WriteString(w, text)
	})
	if s.cfg.Options.OpenMetrics {
		opts := promhttp.HandlerOpts{EnableOpenMetrics: true, MaxRequestsInFlight: 8}
		add(gate.Operation{Route: "/metrics", Open: true}, promhttp.HandlerFor(s.cfg.Shown, opts).ServeHTTP)
	}
	return pages
}

// healthService reports readiness by gRPC's health protocol.
type healthService struct {
	*Server
	healthpb.UnimplementedHealthServer
}

func (h healthService) Check(context.Context, *healthpb.HealthCheckRequest) (*healthpb.HealthCheckResponse, error) {
	if gate.FirstFailure(h.cfg.Store.Ready()) != "" {
		return &healthpb.HealthCheckResponse{Status: healthpb.HealthCheckResponse_NOT_SERVING}, nil
	}
	return &healthpb.HealthCheckResponse{Status: healthpb.HealthCheckResponse_SERVING}, nil
}
