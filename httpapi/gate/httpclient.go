package gate

import (
	"net/netip"
	"strings"

	"github.com/settkv/sett/kv/input"
)

// ClientAddress returns the address of the client of a request that came from remote. If remote is a trusted proxy, it returns
// that address too. header returns the values of a header of the request.
//
// Each proxy appends the address of its peer to a header, and everything before that is the peer's claim. So the client
// is the last address that is no trusted proxy. An element without an address, such as "unknown", ends the search at the
// proxy that wrote it. Forwarded counts only without X-Forwarded-For, because most proxies set the latter and pass a
// client's Forwarded on.
func ClientAddress(g *Gate, remote string, header func(name string) []string) (client, proxy string) {
	if !g.Trusts(remote) {
		return remote, ""
	}
	hops, standard := header("X-Forwarded-For"), false
	if len(hops) == 0 {
		hops, standard = header("Forwarded"), true
	}
	client = remote
	for hop := range Backward(hops, ',') {
		if standard {
			hop = HeaderParam(hop, "for")
		}
		addr, err := netip.ParseAddr(Host(hop))
		if err != nil {
			break
		}
		client = addr.Unmap().WithZone("").String()
		if !g.Trusts(client) {
			break
		}
	}
	return client, remote
}

// Relayed reports whether a proxy says that it passes on a request of another machine. The proxy need not be trusted,
// because that claim only restricts the request.
func Relayed(header func(name string) []string) bool {
	for _, name := range []string{"X-Forwarded-For", "X-Real-Ip", "Forwarded"} {
		for hop := range Backward(header(name), ',') {
			if name == "Forwarded" {
				hop = HeaderParam(hop, "for")
			}
			if addr, err := netip.ParseAddr(Host(hop)); err == nil && !addr.IsLoopback() {
				return true
			}
		}
	}
	return false
}

// Bearer returns the token in the values of an Authorization header, or "" unless there is exactly one.
func Bearer(authorization []string) string {
	if len(authorization) != 1 {
		return ""
	}
	v := strings.TrimSpace(authorization[0])
	end := strings.IndexAny(v, " \t")
	if end < 0 || !strings.EqualFold(v[:end], "Bearer") {
		return ""
	}
	return input.Secret(v[end:])
}
