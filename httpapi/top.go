package httpapi

import (
	"cmp"
	"context"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/wire"
)

// getTop serves GET /v1/top. It returns the busiest prefixes, keys and clients of the cluster.
func (s *Server) getTop(ctx context.Context, x *exchange) error {
	depth, badDepth := x.params.number("depth", 1, kv.MaxTopDepth, kv.DefaultTopDepth)
	limit, badLimit := x.params.number("limit", 1, kv.MaxTopLimit, kv.DefaultTopLimit)
	if err := cmp.Or(badDepth, badLimit); err != nil {
		return err
	}
	by := input.Word(x.params.get("by"))
	if x.params.has("by") && by != "requests" && by != "bytes" {
		return badParam("by", "%s is unknown; use requests or bytes", quote(x.params.get("by")))
	}
	top, err := x.session.Top(ctx, kv.TopQuery{Depth: depth, Limit: limit, ByBytes: by == "bytes"})
	return x.writeResult(wire.NewTop(top), err)
}
