package gossip

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/settkv/sett/internal/network"
	"github.com/settkv/sett/internal/wait"
)

// lookup returns the IP addresses of host, at least one, with those of IPv4 first. An empty host is the wildcard.
func (g *Gossip) lookup(ctx context.Context, host string) (ips []netip.Addr, err error) {
	switch ip, notIP := netip.ParseAddr(host); {
	case host == "":
		ips = []netip.Addr{netip.IPv4Unspecified()}
	case notIP == nil:
		ips = []netip.Addr{ip}
	case g.cfg.Lookup != nil:
		ips, err = g.cfg.Lookup(ctx, host)
	default:
		ips, err = net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	}
	if err != nil {
		return nil, err
	}
	if len(ips) == 0 {
		return nil, fmt.Errorf("%s has no address", host)
	}
	for i, ip := range ips {
		ips[i] = ip.Unmap()
	}
	slices.SortStableFunc(ips, func(a, b netip.Addr) int { return a.BitLen() - b.BitLen() })
	return ips, nil
}

// DebianOwnAddr is the address that Debian and Ubuntu give to a machine's own name. No other machine reaches it.
const DebianOwnAddr = "127.0.1.1"

// lookupOwn is lookup for the host in gossip-advertise.
func (g *Gossip) lookupOwn(ctx context.Context) ([]netip.Addr, error) {
	ips, err := g.lookup(ctx, g.own.host)
	named := g.own.host != DebianOwnAddr && slices.Contains(ips, netip.MustParseAddr(DebianOwnAddr))
	if !named || !g.own.bind.IsUnspecified() || g.cfg.OwnAddress == nil {
		return ips, err
	}
	if ip, err := g.cfg.OwnAddress(ctx); err != nil {
		return nil, err
	} else if ip.IsValid() {
		return []netip.Addr{ip}, nil
	}
	return ips, nil
}

func splitAddr(addr string) (host string, port uint16, err error) {
	host, p, err := net.SplitHostPort(addr)
	if err != nil {
		return "", 0, err
	}
	n, err := strconv.ParseUint(p, 10, 16)
	if err != nil {
		return "", 0, fmt.Errorf("%q is not a port", p)
	}
	return host, uint16(n), nil
}

// ownName chooses the IP address that gossip advertises for the host in gossip-advertise, because memberlist accepts no
// names. The name of a new container is often missing from DNS for a while, or still has its former address.
//
// So the node starts with a guess, and follows the name. For example, node1 still leads to 10.0.0.9 when its new
// container starts at 10.0.0.1. Gossip advertises 10.0.0.9 until DNS changes, and then keeps 10.0.0.1.
type ownName struct {
	host     string
	bind     netip.Addr
	ip       netip.Addr // the choice
	resolved bool       // false while ip only stands in for a name that has never resolved
}

// local returns the addresses of this machine on which gossip listens.
func (o *ownName) local() []netip.Addr {
	if !o.bind.IsUnspecified() {
		return []netip.Addr{o.bind}
	}
	ips, _ := network.MachineAddrs() // without them, no address is known to be local
	return ips
}

// choose sets o.ip from the addresses of the name, which are none if it does not resolve. It reports whether the name has
// led to an address on which gossip listens.
//
// choose keeps its choice where it can, because a name may have many addresses in changing order, and one DNS server may
// still have an address that another has already replaced.
func (o *ownName) choose(ips []netip.Addr) (settled bool) {
	local := o.local()
	isLocal := func(ip netip.Addr) bool { return slices.Contains(local, ip) }
	switch i := slices.IndexFunc(ips, isLocal); {
	case !o.ip.IsValid() && len(ips) == 0:
		o.ip = netip.AddrFrom4([4]byte{127, 0, 0, 1})
		if len(local) > 0 {
			o.ip = local[max(slices.IndexFunc(local, netip.Addr.IsGlobalUnicast), 0)]
		}
	case len(ips) == 0, isLocal(o.ip) && slices.Contains(ips, o.ip):
	case i >= 0:
		o.ip = ips[i]
	case !slices.Contains(ips, o.ip) && (!o.resolved || !isLocal(o.ip)):
		o.ip = ips[0]
	}
	o.resolved = o.resolved || len(ips) > 0
	return o.resolved && isLocal(o.ip)
}

// runOwnName resolves the name in gossip-advertise periodically, and makes gossip advertise the result. During the
// first minute it resolves more often, until the name points to this machine. Behind NAT it never does.
func (g *Gossip) runOwnName(ctx context.Context) {
	own, t := &g.own, &g.cfg.Timing
	if _, err := netip.ParseAddr(own.host); own.host == "" || err == nil {
		return
	}
	log := g.log.With("name", own.host)
	var foreign netip.Addr // the last one that was logged
	for start := time.Now(); ; {
		ips, err := g.lookupOwn(ctx)
		if ctx.Err() != nil {
			return
		}
		awaited := !own.resolved
		settled := own.choose(ips)
		switch {
		case err != nil && g.warn.Allow("own name"):
			log.Warn("waiting for the name in gossip-advertise to resolve", "meanwhile", g.Addr(), "error", err)
		case err == nil && !settled && foreign != own.ip:
			foreign = own.ip
			log.Info("the name in gossip-advertise does not lead to this machine; unless that is due to NAT, waiting for DNS to change", "ip", own.ip)
		case err == nil && awaited:
			log.Info("the name in gossip-advertise resolves", "ip", own.ip)
		}
		if err := g.advertise(ctx, own.ip); err != nil {
			settled = false
			if g.warn.Allow("advertise") {
				log.Error("gossip has stopped and can't start with its new address; retrying", "ip", own.ip, "error", err)
			}
		}
		pause := t.JoinMax / 3
		if !settled && time.Since(start) < 4*t.JoinMax {
			pause = t.JoinMin
		}
		if !wait.For(ctx, pause) {
			return
		}
	}
}

// advertise makes gossip advertise ip. A memberlist can't change its address, so advertise replaces it. To the other nodes
// this looks like a restart on a new address.
func (g *Gossip) advertise(ctx context.Context, ip netip.Addr) error {
	g.life.Lock()
	defer g.life.Unlock()
	if !g.events.retired.Load() && g.conf.AdvertiseAddr == ip.String() || ctx.Err() != nil {
		return nil // gossip that is closed needs no address
	}
	g.events.retired.Store(true)
	if err := g.list().Shutdown(); err != nil {
		return err
	}
	g.mu.Lock()
	clear(g.peers) // the new memberlist would not report their end
	g.mu.Unlock()
	g.conf.AdvertiseAddr = ip.String()
	if err := g.start(); err != nil {
		return err
	}
	g.log.Info("gossip has a new address", "addr", g.Addr())
	g.Announce() // the former memberlist may have taken a change of the metadata
	wait.Signal(g.lost)
	return nil
}
