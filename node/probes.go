package node

import (
	"fmt"
	"net"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/settkv/sett/httpapi"
	"github.com/settkv/sett/kv"
)

// probes serves probe-addr from the first step of a start to the last step of a shutdown. Without that setting the node's probes are
// nil, and all methods accept that.
type probes struct {
	server  *httpapi.ProbeServer
	serving sync.WaitGroup
	idle    *prometheus.Registry
	shown   atomic.Pointer[httpapi.Probed]
}

// notReady is the health of a node that starts or stops. It is alive, because a restart would only repeat its work.
type notReady kv.Check

func (notReady) Live() error         { return nil }
func (c notReady) Ready() []kv.Check { return []kv.Check{kv.Check(c)} }

// openProbes listens on probe-addr, if it is set.
func (n *Node) openProbes() error {
	if n.cfg.ProbeAddr == "" {
		return nil
	}
	for _, other := range []struct{ name, addr string }{{"http-addr", n.cfg.HTTPAddr}, {"raft-addr", n.cfg.RaftAddr}, {"gossip-addr", n.cfg.GossipAddr}, {"etcd-addr", n.cfg.EtcdAddr}} {
		if samePort(n.cfg.ProbeAddr, other.addr) { // the later Listen would blame another process
			return fmt.Errorf("probe-addr %s and %s %s use the same port: give probe-addr a port of its own", n.cfg.ProbeAddr, other.name, other.addr)
		}
	}
	l, err := n.listenOn("probe-addr", n.cfg.ProbeAddr)
	if err != nil {
		return err
	}
	p, log := &probes{idle: newIdleRegistry()}, n.log.With("component", "probes")
	p.shown.Store(&httpapi.Probed{ID: n.cfg.ID})
	p.waitFor("start", "this node is starting and opens its data, which takes longer after a crash; wait, or use another node")
	p.server = httpapi.NewProbeServer(l, p.shown.Load, log)
	p.serving.Go(func() {
		if err := p.server.Serve(); err != nil {
			log.Error("probe-addr accepts no more connections; restart the node", "error", err)
		}
	})
	n.probes = p
	log.Info("serving probes and metrics", "addr", l.Addr().String())
	return nil
}

// samePort reports whether two addresses to listen on certainly exclude each other.
func samePort(a, b string) bool {
	hostA, portA, _ := net.SplitHostPort(a) // Listen reports a bad address
	hostB, portB, _ := net.SplitHostPort(b)
	all := func(host string) bool { return host == "" || net.ParseIP(host).IsUnspecified() }
	return portA == portB && portA != "0" && (hostA == hostB || all(hostA) || all(hostB))
}

// waitFor shows the node as alive but not ready. check and detail name the cause.
func (p *probes) waitFor(check, detail string) {
	if p != nil {
		p.follow(p.shown.Load().ID, notReady{Name: check, Detail: detail}, p.idle)
	}
}

// follow shows the health and the metrics of a running node.
func (p *probes) follow(id string, health httpapi.Health, metrics prometheus.Gatherer) {
	if p != nil {
		p.shown.Store(&httpapi.Probed{ID: id, Health: health, Metrics: metrics})
	}
}

// close frees probe-addr.
func (p *probes) close() {
	if p != nil {
		_ = p.server.Close() // an error means that the listener was closed already
		p.serving.Wait()
	}
}
