package replica

import (
	"context"

	"github.com/settkv/sett/kv"
)

// Identity describes the caller. It needs no permission.
func (s *Session) Identity(ctx context.Context) (kv.Identity, error) {
	now, err := s.allow(ctx, anyCaller)
	if err != nil {
		return kv.Identity{}, err
	}
	return kv.Identity{Name: now.name, Policy: now.policy, ExpiresAt: now.until}, nil
}
