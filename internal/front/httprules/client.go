package httprules

import (
	"net/netip"
	"strings"

	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/internal/front/gate"
)

// Client returns the address of the client of a request that came from remote. If remote is a trusted proxy, it returns
// that address too. header returns the values of a header of the request.
//
// Each proxy appends the address of its peer to a header, and everything before that is the peer's claim. So the client
// is the last address that is no trusted proxy. An element without an address, such as "unknown", ends the search at the
// proxy that wrote it. Forwarded counts only without X-Forwarded-For, because most proxies set the latter and pass a
// client's Forwarded on.
func Client(g *gate.Gate, remote string, header func(name string) []string) (client, proxy string) {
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
			hop = Param(hop, "for")
		}
		addr, err := netip.ParseAddr(gate.Host(hop))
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
