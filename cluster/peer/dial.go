package peer

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"

	"github.com/settkv/sett/internal/network"
)

var (
	errMoved        = errors.New("the server has moved to another address")
	errResolveAgain = errors.New("the name of the server may have a new address")
)

// attempt is an attempt to connect that is in progress. One to an abandoned address gets no response, and would otherwise
// last until its timeout.
type attempt struct {
	to     Target
	cancel context.CancelCauseFunc
}

// Moved closes the connections that this node has opened to server at addresses other than addr, because the
// server no longer runs there. Attempts to connect to those addresses fail.
func (p *Port) Moved(server, addr string) {
	old := func(to Target) bool { return to.Server == server && to.Addr != addr }
	p.interrupt(old, errMoved)
	p.closeWhere(func(c *conn) bool { return old(c.to) })
}

// ResolveAgain handles a server whose host name may have got a new address. It restarts the attempts to connect to that
// name, and closes the connections that the name has led to the IP address abandoned, which may be the zero value.
func (p *Port) ResolveAgain(server string, abandoned netip.Addr) {
	named := func(to Target) bool {
		_, err := netip.ParseAddrPort(to.Addr)
		return to.Server == server && err != nil
	}
	p.interrupt(named, errResolveAgain)
	p.closeWhere(func(c *conn) bool {
		remote, err := netip.ParseAddrPort(c.remote())
		return named(c.to) && err == nil && remote.Addr() == abandoned
	})
}

func (p *Port) interrupt(match func(Target) bool, cause error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for a := range p.attempts {
		if match(a.to) {
			a.cancel(cause)
		}
	}
}

// connect calls Config.Dial, and lets Moved and ResolveAgain interrupt it.
func (p *Port) connect(ctx context.Context, to Target) (net.Conn, error) {
	for {
		dial, cancel := context.WithCancelCause(ctx)
		a := &attempt{to: to, cancel: cancel}
		p.mu.Lock()
		p.attempts[a] = struct{}{}
		p.mu.Unlock()
		c, err := p.dialName(dial, to)
		p.mu.Lock()
		delete(p.attempts, a)
		p.mu.Unlock()
		cause := context.Cause(dial)
		cancel(nil)
		switch {
		case err != nil && errors.Is(cause, errMoved):
			return nil, cause
		case err == nil || !errors.Is(cause, errResolveAgain):
			return network.RawSocket(c), err
		}
	}
}

// Anonymous opens a port that dials as p does, but names no cluster, accepts no connections and logs nothing. Nodes of any
// cluster with the same secret tell it who they are. The caller must close it.
func (p *Port) Anonymous() *Port {
	cfg := p.cfg
	cfg.Listener, cfg.ClusterID, cfg.Logger = nil, func() string { return "" }, slog.New(slog.DiscardHandler)
	return Open(cfg)
}
