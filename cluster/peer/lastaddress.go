package peer

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"time"
)

// namePatience is how long a dial of a host name may take before the name's last address is tried too, and how long
// that address may take once the name has failed.
const namePatience = 500 * time.Millisecond

// lastAddress is the IP address and port at which a server has last completed a handshake, when it was dialed by name.
type lastAddress struct{ name, addr string }

// noteAddress records the result of a handshake on a connection that this node has opened.
func (p *Port) noteAddress(c *conn, succeeded bool) {
	_, notIP := netip.ParseAddrPort(c.to.Addr)
	if _, err := netip.ParseAddrPort(c.remote()); err != nil || notIP == nil || c.to.Server == "" {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if succeeded {
		p.lastAddresses[c.to.Server] = lastAddress{c.to.Addr, c.remote()}
	} else if p.lastAddresses[c.to.Server].addr == c.remote() {
		delete(p.lastAddresses, c.to.Server)
	}
}

// dialName is Config.Dial with the last address as a fallback, so that the nodes outlast a failure of DNS. That may run
// on this very cluster. The handshake rejects any other server that has got the address.
func (p *Port) dialName(ctx context.Context, to Target) (net.Conn, error) {
	p.mu.Lock()
	last := p.lastAddresses[to.Server]
	p.mu.Unlock()
	if last.name != to.Addr {
		return p.cfg.Dial(ctx, "tcp", to.Addr)
	}
	byName, endName := context.WithCancel(ctx)
	defer endName()
	byLast, endLast := context.WithCancel(ctx)
	defer endLast()
	dialLast := func() net.Conn {
		c, _ := p.cfg.Dial(byLast, "tcp", last.addr) // the caller gets the name's error
		if c != nil {
			endName()
		}
		return c
	}
	spare := make(chan net.Conn, 1)
	slow := time.AfterFunc(namePatience, func() { spare <- dialLast() })
	c, err := p.cfg.Dial(byName, "tcp", to.Addr)
	if err == nil {
		endLast()
	}
	defer time.AfterFunc(namePatience, endLast).Stop()
	var other net.Conn
	if !slow.Stop() {
		other = <-spare
	} else if _, unresolved := errors.AsType[*net.DNSError](err); unresolved {
		other = dialLast()
	}
	if other == nil {
		return c, err
	}
	if err == nil {
		_ = other.Close()
		return c, nil
	}
	return other, nil
}
