package httpapi

import (
	"context"
	"errors"

	"github.com/settkv/sett/internal/base/pair"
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

// maxSourceBytes bounds a body with a kv.StandbySource. A system's bundle of authorities fits.
const maxSourceBytes = 256 << 10

// readWithCertificates is like readForm, with the limit maxSourceBytes.
func readWithCertificates[T kv.StandbySource | kv.Switch | pair.Order](x *exchange, form *T) error {
	body, err := x.readBody("body", maxSourceBytes, 0)
	if errors.Is(err, kv.ErrTooLarge) {
		return kv.NotApplied(kv.CodeTooLarge, "the endpoints and certificates may have at most %d KiB; "+
			"give only the authorities that verify the other cluster", maxSourceBytes>>10)
	}
	if err == nil {
		body, err = x.jsonText(body)
	}
	if err != nil {
		return err
	}
	return wire.Parse(body, form)
}
