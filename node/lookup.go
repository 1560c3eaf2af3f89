package node

import (
	"context"
	"net"
	"net/netip"
	"slices"

	"github.com/miekg/dns"

	"github.com/settkv/sett/cluster/gossip"
	"github.com/settkv/sett/internal/network"
)

// lookup is the result of lookUp.
type lookup struct {
	// ips has the addresses to which the host leads other machines. After an error, it leads nowhere.
	ips []netip.Addr
	// debian is set if the host is the machine's own name, with the address 127.0.1.1.
	debian bool
	// inDNS is set if DNS itself leads the host to this machine.
	inDNS bool
}

// lookUp resolves a host for a directory with the home h. /etc/hosts often gives a machine its own name, also on a
// clone and after the name has moved, so only DNS can tell where that name leads others. But /etc/hosts may also
// override DNS on purpose. So DNS decides only in place of Debian's 127.0.1.1, or if it has once agreed.
func (p place) lookUp(ctx context.Context, host string, h home) (l lookup) {
	l.ips, _ = net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	for i, ip := range l.ips {
		l.ips[i] = ip.Unmap()
	}
	l.debian = network.IsName(host) && slices.Contains(l.ips, netip.MustParseAddr(gossip.DebianOwnAddr))
	if !l.debian && (!network.IsName(host) || !p.hasAny(l.ips)) {
		return l
	}
	var answer []netip.Addr
	if conf, err := dns.ClientConfigFromFile("/etc/resolv.conf"); err == nil {
		answer = askDNS(ctx, conf, host)
	}
	l.inDNS = p.hasAny(answer)
	switch {
	case len(answer) > 0 && (l.debian || h.InDNS && host == h.Name):
		l.ips = answer
	case l.debian:
		l.ips = slices.DeleteFunc(l.ips, netip.Addr.IsLoopback)
	}
	return l
}

// askDNS returns the addresses of a host beyond loopback. Go's resolver can't be told to skip /etc/hosts.
func askDNS(ctx context.Context, conf *dns.ClientConfig, host string) (ips []netip.Addr) {
	for _, name := range conf.NameList(host) {
		for _, server := range conf.Servers {
			addr := net.JoinHostPort(server, conf.Port)
			ips = slices.Concat(askServer(ctx, addr, name, dns.TypeA), askServer(ctx, addr, name, dns.TypeAAAA))
			if len(ips) > 0 {
				return ips
			}
		}
	}
	return nil
}

func askServer(ctx context.Context, addr, name string, kind uint16) (ips []netip.Addr) {
	reply, err := dns.ExchangeContext(ctx, new(dns.Msg).SetQuestion(name, kind), addr)
	if err != nil {
		return nil
	}
	for _, record := range reply.Answer {
		if ip, err := netip.ParseAddr(dns.Field(record, 1)); err == nil && !ip.IsLoopback() {
			ips = append(ips, ip)
		}
	}
	return ips
}
