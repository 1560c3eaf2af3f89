package httpapi

import (
	"context"

	"github.com/settkv/sett/kv"
)

// NewProbeOnly creates the server of a node that has no data to serve. It responds to /livez with 200, to /readyz with the checks
// of ready, which must include a failed one, and to everything else with 503 not-ready. It ignores cfg.Store, cfg.Login and cfg.Gate.
func NewProbeOnly(ready func() []kv.Check, cfg Config) *Server {
	cfg.Store, cfg.Gate = absent{ready: ready}, nil
	cfg.Login = func(context.Context, string) (Session, error) { return nil, errWaiting }
	return New(cfg)
}

// NewWaiting is NewProbeOnly.
//
// Deprecated: Use NewProbeOnly.
func NewWaiting(ready func() []kv.Check, cfg Config) *Server { return NewProbeOnly(ready, cfg) }

// absent is the Store of a node without data. It has only the methods that the probes need.
type absent struct {
	Store
	ready func() []kv.Check
}

func (absent) Absent() error       { return errWaiting }
func (absent) Live() error         { return nil }
func (a absent) Ready() []kv.Check { return a.ready() }

var errWaiting = kv.Errorf(kv.CodeNotReady, "this node can't serve requests yet; use another node")
