package config

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/settkv/sett/internal/network"
	"github.com/settkv/sett/internal/roster"
)

// resolveJoinWithin bounds the wait for DNS at the start of a machine with several addresses.
const resolveJoinWithin = 2 * time.Second

// towards returns the one of this machine's addresses that leads to targets: one that is a target itself, or else the
// source of the route to a target. Among several, it returns the first of own. Without any, it returns the zero value.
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
	return netip.Addr{}
}

// resolveJoin returns the IP addresses of join, and the errors of the names that don't resolve.
func resolveJoin(ctx context.Context, join []string) ([]netip.Addr, error) {
	found, errs := make([][]netip.Addr, len(join)), make([]error, len(join))
	var wg sync.WaitGroup
	for i, addr := range join {
		if named, err := network.ParseAddress(addr); err == nil {
			wg.Go(func() { found[i], errs[i] = net.DefaultResolver.LookupNetIP(ctx, "ip", named.Host) })
		}
	}
	wg.Wait()
	all := slices.Concat(found...)
	for i, ip := range all {
		all[i] = ip.Unmap()
	}
	return all, cmp.Or(errs...)
}

// OwnAddress returns the address of this machine that leads to join or to members, which are further addresses of other
// nodes. It fails if none does, as before the network is up. If all of those are local, it returns the first address
// beyond loopback, or the zero value.
func (c *Config) OwnAddress(ctx context.Context, members ...string) (netip.Addr, error) {
	all, err := network.MachineAddrs()
	if err != nil {
		return netip.Addr{}, err
	}
	targets, unresolved := resolveJoin(ctx, slices.Concat(c.Join, members))
	return ownAddress(usable(all), targets, unresolved, routeSource)
}

func ownAddress(own, targets []netip.Addr, unresolved error, source func(netip.Addr) netip.Addr) (netip.Addr, error) {
	ip := towards(own, targets, source)
	switch remote := slices.DeleteFunc(targets, netip.Addr.IsLoopback); {
	case ip.IsValid():
		return ip, nil
	case len(remote) > 0:
		return ip, fmt.Errorf("it has no route to %s", remote[0])
	case unresolved != nil || len(own) == 0:
		return ip, unresolved
	}
	return own[0], nil
}

// ChooseHost gives the advertised addresses that come from a wildcard the result of OwnAddress. Load has only a
// preliminary one. ChooseHost does nothing unless other nodes need such an address.
func (c *Config) ChooseHost(ctx context.Context, members ...string) error {
	if !c.follows(raftIndex) && !c.follows(gossipIndex) {
		return nil
	}
	ip, err := c.OwnAddress(ctx, members...)
	for i := range c.derived {
		if ip.IsValid() && c.follows(i) {
			c.setHost(i, ip.String())
		}
	}
	return err
}

// HasMoved reports whether the machine has lost the address that was chosen for Raft, and has another one that leads
// to join or to members.
func (c *Config) HasMoved(ctx context.Context, members ...string) bool {
	chosen, err := netip.ParseAddrPort(c.RaftAdvertise)
	if err != nil || !c.follows(raftIndex) {
		return false
	}
	if own, err := network.MachineAddrs(); err != nil || slices.Contains(own, chosen.Addr()) {
		return false
	}
	next, err := c.OwnAddress(ctx, members...)
	return err == nil && next.IsValid()
}

// The places of two addresses in Config.derived and Config.advertised.
const raftIndex, gossipIndex = 1, 2

func (c *Config) advertised() [4]*string {
	return [...]*string{&c.HTTPAdvertise, &c.RaftAdvertise, &c.GossipAdvertise, &c.EtcdAdvertise}
}

// follows reports whether an advertised address was derived from a wildcard, so that it follows the machine.
func (c *Config) follows(i int) bool {
	bound, _, err := net.SplitHostPort(c.derived[i].bind)
	return err == nil && isWildcard(bound) && *c.advertised()[i] == c.derived[i].advertise
}

func (c *Config) setHost(i int, host string) {
	_, port, _ := net.SplitHostPort(c.derived[i].bind) // follows has checked it
	c.derived[i].advertise = net.JoinHostPort(host, port)
	*c.advertised()[i] = c.derived[i].advertise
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
// record, if the machine still has that. Clients and firewalls rely on it, wherever join leads. It reports whether it
// has kept an address for other nodes.
func (c *Config) KeepHost(r roster.MemberRecord) bool {
	own, _ := network.MachineAddrs() // without them nothing is kept
	return c.keepHost(r, own)
}

func (c *Config) keepHost(r roster.MemberRecord, own []netip.Addr) (kept bool) {
	for i, recorded := range [...]string{r.HTTPAddr, r.GossipAddr, r.GossipAddr, r.EtcdURL} { // it has no Raft address
		old, _ := network.ParseAddress(recorded) // after an error it has no host
		if ip, _ := netip.ParseAddr(old.Host); c.follows(i) && slices.Contains(own, ip) && !ip.IsLoopback() {
			c.setHost(i, old.Host)
			kept = kept || i == raftIndex || i == gossipIndex
		}
	}
	return kept
}
