package node

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"strings"
)

// listeners accept the connections of clients and of other nodes. etcd may be nil.
type listeners struct{ http, raft, etcd net.Listener }

// close closes all listeners. It may be called after their servers have closed them.
func (l listeners) close() {
	for _, port := range []net.Listener{l.http, l.raft, l.etcd} {
		if port != nil {
			_ = port.Close()
		}
	}
}

// listen opens the ports. The caller closes them, also after an error.
func (n *Node) listen() (l listeners, err error) {
	if l.http, err = n.listenOn("http-addr", n.cfg.HTTPAddr); err != nil {
		return l, err
	}
	if l.raft, err = n.listenOn("raft-addr", n.cfg.RaftAddr); err != nil || n.cfg.EtcdAddr == "" {
		return l, err
	}
	l.etcd, err = n.listenOn("etcd-addr", n.cfg.EtcdAddr)
	return l, err
}

// advertise sets the advertised addresses of open ports.
func (n *Node) advertise(l listeners) {
	if n.httpAddr = n.opts.ClientURL; !strings.HasPrefix(n.httpAddr, "http") { // Sett's clients use no Unix socket
		n.httpAddr = withPort(n.cfg.HTTPAdvertise, l.http.Addr())
	}
	n.raftAddr = withPort(cmp.Or(n.cfg.RaftAdvertise, l.raft.Addr().String()), l.raft.Addr())
	if l.etcd != nil {
		n.etcdAddr = withPort(cmp.Or(n.cfg.EtcdAdvertise, l.etcd.Addr().String()), l.etcd.Addr())
	}
}

// urlOf returns the URL of an address that a member advertises to clients. Such an address may be a URL already.
func (n *Node) urlOf(addr string) string {
	switch {
	case strings.Contains(addr, "://"):
		return addr
	case n.clientTLS != nil:
		return "https://" + addr
	}
	return "http://" + addr
}

func (n *Node) listenOn(setting, addr string) (l net.Listener, err error) {
	if listen := n.opts.Listeners[setting]; listen != nil {
		l, err = listen()
	} else {
		l, err = n.network.Listen(addr)
	}
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w: free the port, or choose another %s", setting, err, setting)
	}
	return l, nil
}

// withPort replaces port 0 in an advertised address by the port that was bound.
func withPort(advertise string, bound net.Addr) string {
	host, ok := strings.CutSuffix(advertise, ":0")
	_, port, err := net.SplitHostPort(bound.String())
	if !ok || err != nil {
		return advertise
	}
	return host + ":" + port
}

// chooseHost lets a member go on advertising the same address of its machine. Any other node takes the one that leads
// to join, and gets an error if there is none yet. A cluster of one needs none.
func (n *Node) chooseHost(ctx context.Context) (err error) {
	record, member := n.fsm.Record(n.identity.ServerID)
	if !member || len(n.fsm.Records()) > 1 && !n.cfg.KeepHost(record) {
		err = n.cfg.ChooseHost(ctx, n.recordedSeeds()...)
	}
	return err
}

// followAddress asks for a restart once the machine has replaced the address that chooseHost has taken. The next start
// chooses again, and judges the new place like any other.
func (n *Node) followAddress(ctx context.Context) {
	if n.opts.Network != nil || n.restarting.Load() || len(n.fsm.Records()) == 1 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, resolveWithin)
	defer cancel()
	if n.cfg.HasMoved(ctx, n.recordedSeeds()...) {
		n.log.Warn("this machine has lost the node's address, so the node restarts", "raft", n.raftAddr)
		n.requestRestart()
	}
}
