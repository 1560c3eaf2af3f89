package httpapi

import (
	"context"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

func (s *Server) getStandby(ctx context.Context, x *exchange) error {
	return x.writeStandby(x.session.Standby(ctx))
}

func (s *Server) putStandby(ctx context.Context, x *exchange) error {
	var source kv.StandbySource
	if err := readWithCertificates(x, &source); err != nil {
		return err
	}
	return x.writeStandby(x.session.FollowSource(ctx, source))
}

func (s *Server) postSwitch(ctx context.Context, x *exchange) error {
	var step kv.Switch
	if err := readWithCertificates(x, &step); err != nil {
		return err
	}
	return x.writeStandby(x.session.Switch(ctx, step))
}

func (x *exchange) writeStandby(st kv.StandbyStatus, err error) error {
	return x.writeResult(wire.NewStandby(st), err)
}
