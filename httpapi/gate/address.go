package gate

import (
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/settkv/sett/kv"
)

// Trusts reports whether an address, with or without a port, is that of a trusted proxy.
func (g *Gate) Trusts(addr string) bool {
	if len(g.cfg.TrustedProxies) == 0 {
		return false
	}
	ip, ok := parseIP(addr)
	return ok && slices.ContainsFunc(g.cfg.TrustedProxies, func(p netip.Prefix) bool { return p.Contains(ip) })
}

// connect counts a connection from addr until release is called, or returns why there are too many. The connections of a
// trusted proxy belong to many clients, and each call counts as a connection of its client.
func (g *Gate) connect(addr net.Addr) (release func(), err *kv.Error) {
	if g.Trusts(addr.String()) {
		return func() {}, nil
	}
	return g.openConn(addr.String())
}

func (g *Gate) openConn(addr string) (release func(), err *kv.Error) {
	return g.clients.open([]string{addressOf(addr)}, "connections", g.cfg.Limits.Connections, func(u *client) *int { return &u.conns })
}

// addressOf returns the address for which a client is counted. That is its /64 for IPv6, because a client can use all
// addresses of it.
func addressOf(addr string) string {
	host := Host(addr)
	if !strings.Contains(host, ":") {
		return host
	}
	switch ip, ok := parseIP(addr); {
	case !ok:
		return host
	case ip.Is4():
		return ip.String()
	default:
		return netip.PrefixFrom(ip, 64).Masked().String()
	}
}

// parseIP returns the IP address in addr, which may have a port. An IPv4 address that is mapped to IPv6 becomes IPv4.
func parseIP(addr string) (netip.Addr, bool) {
	ip, err := netip.ParseAddr(Host(addr))
	return ip.Unmap().WithZone(""), err == nil
}

// Host returns an address without its port, which it need not have.
func Host(addr string) string {
	if host, _, err := net.SplitHostPort(addr); err == nil {
		return host
	}
	return strings.Trim(addr, "[]")
}
