package httprules

import (
	"net/http"

	"github.com/settkv/sett/internal/front/gate"
	"github.com/settkv/sett/internal/front/listener"
	"github.com/settkv/sett/kv"
)

// HeaderStandby has the phase of a cluster that takes no writes.
const HeaderStandby = "Sett-Standby"

// MarkStandby adds HeaderStandby to the response to r, unless the cluster is an ordinary one. It also ends a connection
// that the gate dismisses.
func MarkStandby(g *gate.Gate, h http.Header, r *http.Request) {
	phase := g.Store().StandbyPhase()
	if phase == kv.StandbyNone {
		return
	}
	h.Set(HeaderStandby, string(phase))
	if g.Dismisses(listener.ConnOf(r)) {
		h.Set("Connection", "close")
	}
}
