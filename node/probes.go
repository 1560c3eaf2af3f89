package node

import (
	"net"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/settkv/sett/cluster/replica"
	"github.com/settkv/sett/httpapi"
	"github.com/settkv/sett/httpapi/etcdapi"
	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/kv"
)

// probes has the health that the node shows, and serves it on probe-addr from the first step of a start to the last
// step of a shutdown.
type probes struct {
	shown   atomic.Pointer[httpapi.Probed]
	server  *httpapi.ProbeServer // nil without probe-addr
	serving sync.WaitGroup
	// idle has the metrics of a node that starts or stops. It leaves out those of the stores, because a 0 would look
	// like a measurement.
	idle *prometheus.Registry
}

// notReady is the health of a node that starts or stops. It is alive, because a restart would only repeat its work.
type notReady kv.Check

func (notReady) Live() error         { return nil }
func (c notReady) Ready() []kv.Check { return []kv.Check{kv.Check(c)} }

// started is the health of a node that serves. etcd is nil without etcd-addr.
type started struct {
	served
	etcd *etcdapi.Server
}

func (r started) Ready() []kv.Check {
	if r.etcd == nil {
		return r.served.Ready()
	}
	return r.etcd.WithQuota(r.served.Ready())
}

// atQuota reports whether the node has started, and its etcd's API rejects puts because of the quota.
func (p *probes) atQuota() bool {
	shown := p.shown.Load()
	if shown == nil {
		return false
	}
	s, ok := shown.Health.(started)
	return ok && s.etcd != nil && s.etcd.OverQuota()
}

// openProbes listens on probe-addr, if it is set.
func (n *Node) openProbes() error {
	if n.cfg.ProbeAddr == "" {
		return nil
	}
	l, err := n.listenOn("probe-addr", n.cfg.ProbeAddr)
	if err != nil {
		return err
	}
	p, log := &n.probes, n.log.With("component", "probes")
	p.idle = newRegistry()
	p.idle.MustRegister(prometheus.NewGauge(readyMetric))
	n.showNotReady(health.OpensData.Of())
	p.server = httpapi.NewProbeServer(l, p.shown.Load, log)
	if n.cfg.ProbeTLS {
		p.server.UseTLS(n.clientTLS.probeServer())
	}
	p.serving.Go(func() {
		if err := p.server.Serve(); err != nil {
			log.Error("probe-addr accepts no more connections; restart the node", "error", err)
		}
	})
	log.Info("serving probes and metrics", "addr", l.Addr().String())
	return nil
}

// showNotReady shows the node as alive, but with a failed check.
func (n *Node) showNotReady(failed kv.Check) {
	n.probes.shown.Store(&httpapi.Probed{ID: n.cfg.ID, Health: notReady(failed), Metrics: n.probes.idle})
}

// serveProbes serves only the probes on l, which is http-addr, until stop closes it. Call showNotReady first.
func (n *Node) serveProbes(l net.Listener) (stop func()) {
	server := httpapi.NewProbeOnly(func() []kv.Check { return n.probes.shown.Load().Health.Ready() }, httpapi.Config{
		ID: n.cfg.ID, TLS: n.clientTLS.server(), CORSOrigins: n.cfg.CORSOrigins,
		Logger: n.log.With("component", "http"), Version: n.opts.Version,
	})
	served := make(chan error, 1)
	go func() { served <- server.Serve(l) }()
	return func() {
		n.logErr("close the probes", server.Close())
		n.logErr("serve the probes", <-served)
	}
}

// close frees probe-addr.
func (p *probes) close() {
	if p.server != nil {
		_ = p.server.Close() // an error means that the listener was closed already
		p.serving.Wait()
	}
}

// The probes get a node through released interfaces, which can't grow. Without this one, a learner would pass etcd's
// check non_learner.
var _, _ gate.Member = started{}, (*replica.Replica)(nil)
