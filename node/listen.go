package node

import (
	"cmp"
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
	if n.httpAddr = n.opts.ClientURL; !strings.HasPrefix(n.httpAddr, "http") { // Sett's clients use no Unix socket
		n.httpAddr = withPort(n.cfg.HTTPAdvertise, l.http.Addr())
	}
	if l.raft, err = n.listenOn("raft-addr", n.cfg.RaftAddr); err != nil {
		return l, err
	}
	n.raftAddr = withPort(cmp.Or(n.cfg.RaftAdvertise, l.raft.Addr().String()), l.raft.Addr())
	if n.cfg.EtcdAddr == "" {
		return l, nil
	}
	if l.etcd, err = n.listenOn("etcd-addr", n.cfg.EtcdAddr); err != nil {
		return l, err
	}
	n.etcdAddr = withPort(cmp.Or(n.cfg.EtcdAdvertise, l.etcd.Addr().String()), l.etcd.Addr())
	return l, nil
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

// keepHost lets a member of a cluster of several nodes go on advertising the same address of its machine.
func (n *Node) keepHost() {
	record, member := n.fsm.Record(n.identity.ServerID)
	if !member || len(n.fsm.Records()) < 2 || !n.cfg.KeepHost(record) {
		return
	}
	for addr, advertise := range map[*string]string{
		&n.httpAddr: n.cfg.HTTPAdvertise, &n.raftAddr: n.cfg.RaftAdvertise, &n.etcdAddr: n.cfg.EtcdAdvertise,
	} {
		host, _, _ := net.SplitHostPort(advertise)
		if _, port, err := net.SplitHostPort(*addr); err == nil {
			*addr = net.JoinHostPort(host, port)
		}
	}
}
