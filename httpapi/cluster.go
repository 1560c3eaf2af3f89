package httpapi

import (
	"context"
	"net/http"

	"github.com/settkv/sett/wire"
)

func (s *Server) getCluster(ctx context.Context, x *exchange) error {
	info := s.cfg.Store.Cluster(ctx)
	return x.writeJSON(http.StatusOK, wire.Cluster{ClusterInfo: info, Settings: wire.NewSettings(info.Settings)})
}

// putSettings serves PUT /v1/cluster/settings.
func (s *Server) putSettings(ctx context.Context, x *exchange) error {
	body, err := x.readSmallBody()
	if err != nil {
		return err
	}
	c, err := wire.ParseSettings(body)
	if err != nil {
		return err
	}
	now, err := x.session.SetSettings(ctx, c)
	return x.writeResult(wire.NewSettings(now), err)
}
