package httpapi

import (
	"context"
	"net/http"
	"sync"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// getCluster serves GET /v1/cluster. With the parameter health it adds the reports of all members.
func (s *Server) getCluster(ctx context.Context, x *exchange) error {
	var c wire.ClusterWithHealth
	var wg sync.WaitGroup // both parts wait for members that don't respond
	if x.params.flag("health") {
		wg.Go(func() { c.Health = x.session.Health(ctx) })
	}
	c.ClusterInfo = s.gate.Store().Cluster(ctx)
	wg.Wait()
	c.Settings = wire.NewSettings(c.ClusterInfo.Settings)
	return x.writeJSON(http.StatusOK, c)
}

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

const memberPrefix = "/v1/cluster/members/"

func (s *Server) postMember(ctx context.Context, x *exchange) error {
	m := kv.MemberSpec{Voter: true}
	if _, err := x.readForm(false, &m); err != nil {
		return err
	}
	member, added, err := x.session.AddMember(ctx, m)
	if err != nil {
		return err
	}
	status := http.StatusOK
	if added {
		status = http.StatusCreated
	}
	return x.writeJSON(status, member)
}

func (s *Server) deleteMember(ctx context.Context, x *exchange) error {
	return x.writeDone(x.session.RemoveMember(ctx, x.pathID(memberPrefix), x.params.flag("force")))
}

func (s *Server) promoteMember(ctx context.Context, x *exchange) error {
	if err := x.noBody(); err != nil {
		return err
	}
	return x.writeResult(x.session.Promote(ctx, x.pathID(memberPrefix)))
}

func (s *Server) demoteMember(ctx context.Context, x *exchange) error {
	if err := x.noBody(); err != nil {
		return err
	}
	return x.writeResult(x.session.Demote(ctx, x.pathID(memberPrefix), x.params.flag("force")))
}

func (s *Server) postTransfer(ctx context.Context, x *exchange) error {
	var f wire.Transfer
	if _, err := x.readForm(true, &f); err != nil {
		return err
	}
	leader, err := x.session.Transfer(ctx, f.To)
	return x.writeResult(wire.Leader{Leader: leader}, err)
}
