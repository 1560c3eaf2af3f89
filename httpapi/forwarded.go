package httpapi

import (
	"net/http"
	"net/netip"

	"github.com/settkv/sett/internal/front/gate"
)

// origin returns the address of a request's client. If the connection is that of a trusted proxy, it returns that address too.
//
// Each proxy appends the address of its peer to a header, and everything before that is the peer's claim. So the client is the
// last address that is no trusted proxy. An element without an address, such as "unknown", ends the search at the proxy that
// wrote it. Forwarded counts only without X-Forwarded-For, because most proxies set the latter and pass a client's Forwarded on.
func (s *Server) origin(r *http.Request) (client, proxy string) {
	if !s.gate.Trusts(r.RemoteAddr) {
		return r.RemoteAddr, ""
	}
	hops, standard := r.Header.Values("X-Forwarded-For"), false
	if len(hops) == 0 {
		hops, standard = r.Header.Values("Forwarded"), true
	}
	client = r.RemoteAddr
	for hop := range backward(hops, ',') {
		if standard {
			hop = headerParam(hop, "for")
		}
		addr, err := netip.ParseAddr(gate.Host(hop))
		if err != nil {
			break
		}
		if client = addr.Unmap().WithZone("").String(); !s.gate.Trusts(client) {
			break
		}
	}
	return client, r.RemoteAddr
}
