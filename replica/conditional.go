package replica

import (
	"context"

	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/internal/base/expect"
	"github.com/settkv/sett/kv"
)

// ChangePolicyIf is like ChangeAccess for a change that sets or drops one policy, and fails unless cond holds for that
// policy. It is for the front ends of this module.
func (s *Session) ChangePolicyIf(
	ctx context.Context, cond expect.Condition, c kv.AccessChange, once kv.Idempotency, w *kv.Trace,
) (replayed bool, err error) {
	if err := c.Check(); err != nil {
		return false, err
	}
	return s.changeOnce(ctx, kv.PermissionAuth, fsm.EncodePolicyIf(cond, c), once, w)
}

// SetQuotaIf is like SetQuota, and fails unless cond holds for the directory's quota. It is retried only under an
// idempotency key, because a first attempt makes the condition false. It is for the front ends of this module.
func (s *Session) SetQuotaIf(
	ctx context.Context, cond expect.Condition, q kv.DirectoryQuota, once kv.Idempotency, w *kv.Trace,
) (replayed bool, err error) {
	return s.changeOnce(ctx, kv.PermissionMembers, fsm.EncodeQuotaIf(cond, q), once, w)
}
