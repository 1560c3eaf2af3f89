package httprules

import (
	"net/http"

	"github.com/settkv/sett/kv"
)

// HeaderStandby has the phase of a cluster that takes no writes.
const HeaderStandby = "Sett-Standby"

// MarkStandby adds HeaderStandby to a response, unless the cluster is an ordinary one.
func MarkStandby(h http.Header, phase kv.StandbyPhase) {
	if phase != kv.StandbyNone {
		h.Set(HeaderStandby, string(phase))
	}
}
