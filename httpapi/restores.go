package httpapi

import (
	"context"

	"github.com/settkv/sett/kv"
)

// getRestores serves GET /v1/cluster/restores.
func (s *Server) getRestores(ctx context.Context, x *exchange) error {
	return x.writeResult(x.session.Restores(ctx))
}

// putRestores serves PUT /v1/cluster/restores.
func (s *Server) putRestores(ctx context.Context, x *exchange) error {
	var r kv.RollingRecord
	if _, err := x.readForm(false, &r); err != nil {
		return err
	}
	return x.writeResult(r, x.session.RecordRolling(ctx, r))
}
