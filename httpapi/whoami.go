package httpapi

import (
	"context"

	"github.com/settkv/sett/wire"
)

// getWhoami serves GET /v1/auth/whoami. It describes the caller's token.
func (s *Server) getWhoami(ctx context.Context, x *exchange) error {
	id, err := x.session.Identity(ctx)
	return x.writeResult(wire.NewIdentity(id), err)
}
