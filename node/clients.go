package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/httpapi"
	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/httpapi/listener"
	"github.com/settkv/sett/httpapi/tracing"
	"github.com/settkv/sett/internal/budget"
)

// serveClients starts the front ends, with at most conns connections together.
func (n *Node) serveClients(ports listeners, conns int, memory *budget.Budget) {
	store := n.served()
	httpLog := n.log.With("component", "http")
	shared := gate.New(gate.Config{
		Store: store, Standby: n.standby, Login: store.Session, LoginByName: store.SessionOf, Reach: n.reach(),
		Limits:           gate.Limits{Requests: int64(n.cfg.LimitRequests), Bytes: n.cfg.LimitBytes, Watches: n.cfg.LimitWatches, Connections: n.cfg.LimitConnections},
		MaxInflightBytes: n.cfg.MaxInflightBytes, Budget: memory, Logger: httpLog, SlowRequest: n.cfg.SlowRequest,
		Audit: n.auditLog, HashAuditKeys: n.cfg.AuditKeys == config.AuditHash, TrustedProxies: n.cfg.TrustedProxies,
		Conns:  listener.Config{MaxConns: conns, Sign: n.port.Sign},
		Tracer: n.tracer(), MemoryBytes: nodeMemoryBytes(), Scratch: disk{n}.scratch(), Tops: n.cluster.Tops,
	})
	n.cluster.TopWith(shared.OwnTop)
	n.cluster.ChecksWith(store.Ready)
	n.cluster.ReportWith(func() cluster.Report {
		return cluster.Report{Status: store.Status(), Checks: store.Ready(), Activity: shared.Activity(), Backups: n.backupStatus()}
	})
	n.http = httpapi.New(httpapi.Config{
		ID: n.cfg.ID, Gate: shared, TLS: n.clientTLS.server(), Logger: httpLog, Version: n.opts.Version,
		Console:     n.cfg.Console,
		CORSOrigins: n.cfg.CORSOrigins, Metrics: n.metrics.registry,
	})
	n.wg.Go(func() {
		if err := n.http.Serve(ports.http); err != nil && !errors.Is(err, http.ErrServerClosed) {
			n.fatal(fmt.Errorf("serve http: %w", err))
		}
	})
	n.serveEtcd(ports.etcd, shared)
}

// openTraces starts the export of traces, if the environment asks for it. A wrong variable doesn't keep the node from starting,
// because platforms set the OTEL_* variables for all their programs at once.
func (n *Node) openTraces(ctx context.Context) {
	if !n.opts.Traces {
		return
	}
	log := n.log.With("component", "traces")
	t, err := tracing.Open(ctx, tracing.Config{NodeID: n.cfg.ID, Version: n.opts.Version, Logger: log})
	if err != nil {
		log.Error("traces are off; correct the environment and restart the node", "error", err)
	}
	n.traces = t
}

// tracer returns the gate's Tracer, which is nil without traces.
func (n *Node) tracer() gate.Tracer {
	if n.traces == nil {
		return nil
	}
	return n.traces
}
