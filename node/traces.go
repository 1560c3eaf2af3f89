package node

import (
	"context"

	"github.com/settkv/sett/internal/front/gate"
	"github.com/settkv/sett/internal/front/tracing"
)

// openTraces starts the export of traces, if the environment asks for it. A wrong variable doesn't keep the node from starting,
// because platforms set the OTEL_* variables for all their programs at once.
func (n *Node) openTraces(ctx context.Context) {
	if !n.opts.Traces {
		return
	}
	log := n.log.With("component", "traces")
	t, err := tracing.Open(ctx, tracing.Config{NodeID: n.cfg.ID, Version: n.opts.Version, Logger: log})
	if err != nil {
		log.Error("traces are off; correct the environment and restart the node", "error", err)
	}
	n.traces = t
}

// tracer returns the gate's Tracer, which is nil without traces.
func (n *Node) tracer() gate.Tracer {
	if n.traces == nil {
		return nil
	}
	return n.traces
}
