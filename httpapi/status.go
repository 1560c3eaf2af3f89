package httpapi

import (
	"context"
	"net/http"

	"github.com/settkv/sett/wire"
)

func (s *Server) getStatus(_ context.Context, x *exchange) error {
	return x.writeJSON(http.StatusOK, x.session.Status())
}

// getStorageStats serves GET /badger/stats.
func (s *Server) getStorageStats(_ context.Context, x *exchange) error {
	return x.writeJSON(http.StatusOK, s.gate.Store().StorageStats())
}

// postSnapshot serves POST /v1/snapshot. It makes this node take a Raft snapshot.
func (s *Server) postSnapshot(ctx context.Context, x *exchange) error {
	if err := x.noBody(); err != nil {
		return err
	}
	index, err := x.session.Snapshot(ctx)
	return x.writeResult(wire.Snapshot{Index: index}, err)
}
