package httpapi

import (
	"cmp"
	"context"

	"github.com/settkv/sett/wire"
)

// maxInitNodes is the size of the biggest first configuration.
const maxInitNodes = 64

// postInit serves POST /v1/cluster/init.
func (s *Server) postInit(ctx context.Context, x *exchange) error {
	nodes, err := x.params.number("nodes", 1, maxInitNodes, 0)
	if err := cmp.Or(err, x.noBody()); err != nil {
		return err
	}
	formed, err := x.session.Init(ctx, nodes)
	return x.writeResult(wire.Init{Formed: formed}, err)
}
