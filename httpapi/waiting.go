package httpapi

import (
	"context"

	"github.com/settkv/sett/kv"
)

// NewWaiting creates the server of a node that has no data to serve. It answers /livez with 200, /readyz with the checks
// of ready, which must include a failed one, and everything else with 503 not-ready. It ignores cfg.Store and cfg.Login.
func NewWaiting(ready func() []kv.Check, cfg Config) *Server {
	cfg.Store = absent{ready: ready}
	cfg.Login = func(context.Context, string) (Session, error) { return nil, errWaiting }
	return New(cfg)
}

// absent is the Store of a node without data. It has only the methods that the probes need.
type absent struct {
	Store
	ready func() []kv.Check
}

func (absent) Absent() error       { return errWaiting }
func (absent) Live() error         { return nil }
func (a absent) Ready() []kv.Check { return a.ready() }

var errWaiting = kv.Errorf(kv.CodeNotReady, "this node can't serve requests yet, and /readyz says why; ask another node")

// isProbe reports whether a node without data serves the route.
func (rt *route) isProbe() bool {
	return rt.name == "livez" || rt.name == "readyz" || rt.name == "healthz"
}
