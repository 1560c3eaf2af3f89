package httpapi

import (
	"context"
	"net/http"
	"sync"

	"github.com/settkv/sett/wire"
)

// getCluster serves GET /v1/cluster. With the parameter health it adds the reports of all members.
func (s *Server) getCluster(ctx context.Context, x *exchange) error {
	var c wire.ClusterWithHealth
	var wg sync.WaitGroup // both parts wait for members that don't respond
	if x.params.flag("health") {
		wg.Go(func() { c.Health = x.session.Health(ctx) })
	}
	c.ClusterInfo = s.cfg.Store.Cluster(ctx)
	wg.Wait()
	c.Settings = wire.NewSettings(c.ClusterInfo.Settings)
	return x.writeJSON(http.StatusOK, c)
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
