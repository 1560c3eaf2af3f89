package settsource

import (
	"context"
	"net/http"
	"net/url"

	"github.com/settkv/sett/internal/base/pair"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// CheckFence implements pair.Source. A node of the source logs in to the standby with f.Back.
func (s *Source) CheckFence(ctx context.Context, f pair.Fence) (pair.Fence, error) {
	_, err := s.order(ctx, pair.Order{Step: kv.SwitchCheck, Fence: f})
	return f, err
}

// Fence implements pair.Source.
func (s *Source) Fence(ctx context.Context, f pair.Fence) (kv.Revision, error) {
	receipt, err := s.order(ctx, pair.Order{Step: kv.SwitchDrain, Fence: f})
	return receipt.Revision, err
}

// Supersede implements pair.OldSource.
func (s *Source) Supersede(ctx context.Context, f pair.Fence) (kv.Revision, error) {
	receipt, err := s.order(ctx, pair.Order{Step: kv.SwitchDrain, Fence: f, Superseded: true})
	return receipt.Revision, err
}

// Unfence implements pair.Source.
func (s *Source) Unfence(ctx context.Context, f pair.Fence) error {
	f.Back = nil
	receipt, err := s.order(ctx, pair.Order{Step: kv.SwitchAbort, Fence: f})
	if err == nil && receipt.Retired {
		return pair.ErrRetired
	}
	return err
}

// Retire implements pair.Source. The source becomes the standby.
func (s *Source) Retire(ctx context.Context, f pair.Fence, final kv.Revision) error {
	f.Back = nil
	_, err := s.order(ctx, pair.Order{Step: kv.SwitchPromote, Fence: f, Final: final})
	return err
}

func (s *Source) order(ctx context.Context, o pair.Order) (receipt pair.Receipt, err error) {
	l := s.link
	r := request{method: http.MethodPost, path: pair.FencePath, query: url.Values{}, patience: l.silence, pause: l.silence}
	if o.Step == kv.SwitchCheck {
		r.patience *= slowFactor
	}
	o.Source, r.superseded = l.clusterID(), o.Superseded
	r.body, err = wire.Marshal(o)
	if err != nil {
		return receipt, err
	}
	res, err := l.send(ctx, r)
	if err != nil {
		return receipt, err
	}
	defer res.Close()
	err = res.decode(&receipt)
	if err == nil && receipt.Unfenced {
		return receipt, pair.ErrUnfenced
	}
	return receipt, res.broken(err)
}
