package gate

import (
	"net/http"

	"github.com/settkv/sett/httpapi/listener"
	"github.com/settkv/sett/kv"
)

// HeaderStandby has the phase of a cluster that takes no writes.
const HeaderStandby = "Sett-Standby"

// MarkStandby adds HeaderStandby to the response to r, unless the cluster is an ordinary one. It also ends a connection
// that the gate dismisses.
func MarkStandby(g *Gate, h http.Header, r *http.Request) {
	phase := g.Store().StandbyPhase()
	if phase == kv.StandbyNone {
		return
	}
	h.Set(HeaderStandby, string(phase))
	if g.Dismisses(listener.ConnOf(r)) {
		h.Set("Connection", "close")
	}
}

// Dismisses reports whether c, which may be nil, should be closed because its client wants the cluster that takes
// writes. Behind a proxy or a name, only a new connection can reach that.
func (g *Gate) Dismisses(c *listener.Conn) bool {
	return c != nil && c.Misdirected.Load() && g.Store().StandbyPhase() == kv.StandbyFollowing
}
