package daemon

import (
	"errors"
	"net"
	"slices"
	"sync"

	"github.com/settkv/sett/internal/cli/etcdflags"
	"github.com/settkv/sett/internal/front/listener"
)

// severalAddrs is a node.Network on which an address stands for further ones too.
type severalAddrs struct {
	net.Dialer
	plan *etcdflags.Plan
}

// Listen listens on first and on its further addresses. Addr of the result is that of first.
func (n *severalAddrs) Listen(first string) (net.Listener, error) {
	addrs := append([]string{first}, n.plan.Also[first]...)
	if len(addrs) == 1 {
		return net.Listen("tcp", addrs[0])
	}
	s := &several{accepted: make(chan accepted), closed: make(chan struct{})}
	for _, addr := range addrs {
		l, err := net.Listen("tcp", addr)
		if err != nil {
			return nil, errors.Join(err, s.Close())
		}
		s.all = append(s.all, l)
		go s.forward(l, slices.Contains(n.plan.Plain, addr))
	}
	return s, nil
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

func (s *several) forward(l net.Listener, plain bool) {
	for {
		c, err := l.Accept()
		if tcp, ok := c.(*net.TCPConn); ok && plain {
			c = listener.Plain{TCPConn: tcp}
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

func (s *several) Addr() net.Addr { return s.all[0].Addr() }

func (s *several) Close() (err error) {
	s.once.Do(func() {
		close(s.closed)
		for _, l := range s.all {
			err = errors.Join(err, l.Close())
		}
	})
	return err
}
