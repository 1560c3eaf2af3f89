package config

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/settkv/sett/internal/base/signpost"
	"github.com/settkv/sett/kv"
)

// resolveJoinWithin bounds the wait for DNS at the start of a machine with several addresses.
const resolveJoinWithin = 2 * time.Second

// towards returns the one of this machine's addresses that leads to targets: one that is a target itself, or else the
// source of the route to a target. Among several, and without any, it returns the first of own.
func towards(own, targets []netip.Addr, source func(to netip.Addr) netip.Addr) netip.Addr {
	var sources []netip.Addr
	for _, to := range targets {
		sources = append(sources, source(to))
	}
	for _, wanted := range [][]netip.Addr{targets, sources} {
		if i := slices.IndexFunc(own, func(a netip.Addr) bool { return slices.Contains(wanted, a) }); i >= 0 {
			return own[i]
		}
	}
	return own[0]
}

// resolveJoin returns the IP addresses of join. It skips names that don't resolve; the node reports them later.
func resolveJoin(join []string) []netip.Addr {
	ctx, cancel := context.WithTimeout(context.Background(), resolveJoinWithin)
	defer cancel()
	found := make([][]netip.Addr, len(join))
	var wg sync.WaitGroup
	for i, addr := range join {
		if named, err := signpost.Parse(addr); err == nil {
			wg.Go(func() { found[i], _ = net.DefaultResolver.LookupNetIP(ctx, "ip", named.Host) })
		}
	}
	wg.Wait()
	all := slices.Concat(found...)
	for i, ip := range all {
		all[i] = ip.Unmap()
	}
	return all
}

// routeSource returns the address from which this machine would send to an address, or the zero address if it has no
// route. Connecting a UDP socket sends nothing.
func routeSource(to netip.Addr) netip.Addr {
	const anyPort = 9
	c, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(to, anyPort)))
	if err != nil {
		return netip.Addr{}
	}
	defer c.Close()
	local, _ := netip.ParseAddrPort(c.LocalAddr().String()) // after an error, the address is zero
	return local.Addr()
}

// KeepHost replaces the address of this machine that was chosen for the advertised addresses by the one in the node's
// record, if the machine still has that. Clients and firewalls rely on it, wherever join leads. It reports whether c
// has changed.
func (c *Config) KeepHost(r kv.MemberRecord) bool {
	own, _ := machineAddrs() // without them nothing is kept
	return c.keepHost(r, own)
}

func (c *Config) keepHost(r kv.MemberRecord, own []netip.Addr) (changed bool) {
	recorded := [...]string{r.HTTPAddr, r.GossipAddr, r.GossipAddr, r.EtcdURL} // it has no Raft address
	for i, advertise := range [...]*string{&c.HTTPAdvertise, &c.RaftAdvertise, &c.GossipAdvertise, &c.EtcdAdvertise} {
		bound, port, err := net.SplitHostPort(c.derived[i].bind)
		if err != nil || !isWildcard(bound) || *advertise != c.derived[i].advertise {
			continue
		}
		old, _ := signpost.Parse(recorded[i]) // after an error it has no host
		if ip, _ := netip.ParseAddr(old.Host); slices.Contains(own, ip) && !ip.IsLoopback() {
			*advertise = net.JoinHostPort(old.Host, port)
			changed = changed || *advertise != c.derived[i].advertise
		}
	}
	return changed
}
