package node

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"sync"

	"github.com/settkv/sett/httpapi/etcdapi"
	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/kv"
)

// EtcdAddr returns the advertised address of etcd's API, or "" without etcd-addr.
func (n *Node) EtcdAddr() string { return n.etcdAddr }

// serveEtcd starts etcd's API on l, unless l is nil.
func (n *Node) serveEtcd(l net.Listener, shared *gate.Gate) {
	if l == nil {
		return
	}
	log := n.log.With("component", "etcd")
	n.etcd = etcdapi.New(etcdapi.Config{
		Store: n.served(), Gate: shared, Native: n.http.Handler(),
		ServerID: n.identity.ServerID, ClusterID: n.clusterNumber, Term: n.consensus.Term,
		ProgressInterval: n.cfg.EtcdProgressInterval, TLS: n.clientTLS.server(), CertLogin: n.cfg.EtcdCertLogin,
		CORSOrigins: n.cfg.CORSOrigins, FullServers: n.fullServers,
		SecurePeers: n.opts.PeerTLS != nil && !n.opts.PlainPeers,
		Metrics:     n.metrics.registry, Shown: n.openMetrics(), Logger: log, Options: n.opts.Etcd,
		Nonvoter: n.replica.Load().Nonvoter, Trim: n.fsm.Trim,
		StoredBytes: func() int64 {
			info := n.fsm.Info()
			return int64(info.LiveBytes + info.HistoryBytes - info.UndoBytes)
		},
		Floor: func() kv.Revision { return n.fsm.Info().Floor },
	})
	n.metrics.registry.MustRegister(etcdapi.Scraper(n.scrapeAsEtcd))
	n.wg.Go(func() {
		if err := n.etcd.Serve(l); err != nil {
			n.fatal(fmt.Errorf("serve etcd-addr: %w", err))
		}
	})
	log.Info("serving etcd's API", "addr", n.etcdAddr)
}

// clusterNumber returns the cluster's id in etcd's API. A cluster that continues one of etcd keeps its id.
func (n *Node) clusterNumber() uint64 {
	if id := n.fsm.Info().EtcdID; id != 0 {
		return id
	}
	return roster.NumberOf(n.state.ClusterID())
}

// etcdURL returns the URL of this node's etcd API, or "" without etcd-addr.
func (n *Node) etcdURL() string {
	if n.etcdAddr == "" {
		return ""
	}
	return cmp.Or(n.opts.ClientURL, n.urlOf(n.etcdAddr))
}

// fullServers returns the ids of the servers that report a full disk.
func (n *Node) fullServers(ctx context.Context) (ids []string) {
	for _, s := range n.cluster.Statuses(ctx) {
		if s.DiskFull {
			ids = append(ids, s.ServerID)
		}
	}
	return ids
}

// stopClients stops both front ends. It waits for their requests until ctx ends.
func (n *Node) stopClients(ctx context.Context) error {
	n.http.Drain()
	var etcd sync.WaitGroup
	defer etcd.Wait()
	if n.etcd != nil {
		etcd.Go(func() { n.etcd.Shutdown(ctx) })
	}
	return n.http.Shutdown(ctx)
}
