package standin

import (
	"cmp"
	"context"
	"errors"
	"net"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/settkv/sett/cluster/peer"
	"github.com/settkv/sett/cmd/sett/standin/etcdflags"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/httpapi/listener"
	"github.com/settkv/sett/internal/network"
)

// etcdNetwork is the node.Network of a stand-in.
type etcdNetwork struct {
	net.Dialer
	unixPeers bool
}

func newNetwork(plan *etcdflags.Plan) *etcdNetwork {
	return &etcdNetwork{net.Dialer{Timeout: 2 * time.Second}, plan.Sockets["raft-addr"][0].Unix}
}

// Listen implements node.Network.
func (*etcdNetwork) Listen(addr string) (net.Listener, error) { return net.Listen("tcp", addr) }

// DialContext implements node.Network. The Unix socket of a node is a file with the name HOST:PORT.
func (n *etcdNetwork) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	if !n.unixPeers {
		return n.Dialer.DialContext(ctx, network, addr)
	}
	c, err := n.Dialer.DialContext(ctx, "unix", addr)
	if _, port, _ := net.SplitHostPort(addr); errors.Is(err, os.ErrNotExist) && config.IsLoopback(addr) { // gossip has resolved the name
		return n.Dialer.DialContext(ctx, "unix", "localhost:"+port)
	}
	return c, err
}

// listeners returns node.Options.Listeners for the sockets of a plan.
func listeners(plan *etcdflags.Plan) map[string]func() (net.Listener, error) {
	all := map[string]func() (net.Listener, error){}
	for setting, sockets := range plan.Sockets {
		mark := func(s etcdflags.Socket, c net.Conn) net.Conn {
			switch exempt := s.Plain && plan.Certified(setting); {
			case exempt && setting == "raft-addr":
				return peer.OptionalTLS{Conn: c}
			case exempt || s.HTTPOnly:
				return listener.Marked{Conn: c, Plain: exempt, HTTPOnly: s.HTTPOnly}
			}
			return c
		}
		all[setting] = func() (net.Listener, error) { return listenOnAll(sockets, mark) }
	}
	return all
}

// noHTTPAddr is the default of http-addr, which stands for no port.
const noHTTPAddr = "127.0.0.1:0"

// omitHTTPPort keeps a node from opening http-addr, unless the operator has chosen one. The client URLs serve that API
// too, and another port would bypass the permissions of a Unix socket or the rules of a firewall. A client URL with
// port 0 has neither, and no address that the node could advertise instead.
func omitHTTPPort(plan *etcdflags.Plan, c *config.Config, all map[string]func() (net.Listener, error)) {
	first := plan.Sockets["etcd-addr"][0]
	if c.HTTPAddr != noHTTPAddr || !first.Unix && strings.HasSuffix(first.Addr, ":0") {
		return
	}
	c.HTTPAdvertise = cmp.Or(c.EtcdAdvertise, c.EtcdAddr)
	all["http-addr"] = func() (net.Listener, error) { return listenOnAll(nil, nil) }
}

// listenOnAll returns one listener for all sockets, with the address of the first. Each connection passes through mark.
func listenOnAll(sockets []etcdflags.Socket, mark func(etcdflags.Socket, net.Conn) net.Conn) (net.Listener, error) {
	s := &several{accepted: make(chan accepted), closed: make(chan struct{})}
	for _, socket := range sockets {
		l, err := listen(socket)
		if err != nil {
			return nil, errors.Join(err, s.Close())
		}
		s.all = append(s.all, l)
		go s.forward(l, func(c net.Conn) net.Conn { return mark(socket, c) })
	}
	return s, nil
}

// listen opens a socket. It replaces a Unix socket that a crashed process has left, but no other file.
func listen(s etcdflags.Socket) (net.Listener, error) {
	if !s.Unix {
		return net.Listen("tcp", s.Addr)
	}
	if info, err := os.Lstat(s.Addr); err == nil && info.Mode().Type() == os.ModeSocket {
		if c, err := net.Dial("unix", s.Addr); err == nil {
			_ = c.Close()
		} else if errors.Is(err, syscall.ECONNREFUSED) {
			_ = os.Remove(s.Addr) // Listen reports a file that stays
		}
	}
	return net.Listen("unix", s.Addr)
}

type several struct {
	all      []net.Listener
	accepted chan accepted
	closed   chan struct{}
	once     sync.Once
}

type accepted struct {
	conn net.Conn
	err  error
}

func (s *several) forward(l net.Listener, mark func(net.Conn) net.Conn) {
	for {
		c, err := l.Accept()
		if err == nil {
			c = mark(network.RawSocket(c))
		}
		select {
		case s.accepted <- accepted{c, err}:
		case <-s.closed:
			if err == nil {
				_ = c.Close()
			}
			return
		}
	}
}

func (s *several) Accept() (net.Conn, error) {
	select {
	case a := <-s.accepted:
		return a.conn, a.err
	case <-s.closed:
		return nil, net.ErrClosed
	}
}

func (s *several) Addr() net.Addr {
	if len(s.all) == 0 {
		return &net.TCPAddr{}
	}
	return s.all[0].Addr()
}

func (s *several) Close() (err error) {
	s.once.Do(func() {
		close(s.closed)
		for _, l := range s.all {
			err = errors.Join(err, l.Close())
		}
	})
	return err
}
