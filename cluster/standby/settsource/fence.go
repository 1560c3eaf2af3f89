package settsource

import (
	"context"
	"net/http"
	"net/url"
	"strings"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// Introduce implements role.SettSource.
func (s *Source) Introduce(id string, endpoints []string) {
	s.link.standby = strings.Join(append([]string{id}, endpoints...), " ")
}

// Replace implements role.SettSource.
func (s *Source) Replace(ctx context.Context, id string) error {
	_, err := s.order(ctx, role.Order{Step: role.StepReplace, Fence: role.Fence{Standby: id}})
	return err
}

// CheckFence implements role.Source. A node of the source logs in to the standby with f.Back.
func (s *Source) CheckFence(ctx context.Context, f role.Fence) (role.Fence, error) {
	_, err := s.order(ctx, role.Order{Step: kv.SwitchCheck, Fence: f})
	return f, err
}

// Fence implements role.Source.
func (s *Source) Fence(ctx context.Context, f role.Fence) (kv.Revision, error) {
	receipt, err := s.order(ctx, role.Order{Step: kv.SwitchDrain, Fence: f})
	return receipt.Revision, err
}

// Unfence implements role.Source.
func (s *Source) Unfence(ctx context.Context, f role.Fence) error {
	f.Back = nil
	receipt, err := s.order(ctx, role.Order{Step: kv.SwitchAbort, Fence: f})
	if err == nil && receipt.Retired {
		return role.ErrRetired
	}
	return err
}

// Retire implements role.Source. The source becomes the standby.
func (s *Source) Retire(ctx context.Context, f role.Fence, final kv.Revision) error {
	f.Back = nil
	_, err := s.order(ctx, role.Order{Step: kv.SwitchPromote, Fence: f, Final: final})
	return err
}

func (s *Source) order(ctx context.Context, o role.Order) (receipt role.Receipt, err error) {
	l := s.link
	r := request{method: http.MethodPost, path: role.FencePath, query: url.Values{}, patience: l.silence, pause: l.silence}
	if o.Step == kv.SwitchCheck {
		r.patience *= slowFactor
	}
	o.Source, r.superseded = l.clusterID(), o.Fence.Superseded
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
		return receipt, role.ErrUnfenced
	}
	return receipt, res.broken(err)
}
