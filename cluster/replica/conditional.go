package replica

import (
	"context"

	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

// ChangePolicyIf is like ChangeAccess for a change that sets or drops one policy, and fails unless cond holds for that
// policy. The check and the change are one step.
func (s *Session) ChangePolicyIf(
	ctx context.Context, cond request.Condition, c kv.AccessChange, once kv.Idempotency, w *request.Trace,
) (replayed bool, err error) {
	if err := c.Check(); err != nil {
		return false, err
	}
	return s.changeOnce(ctx, kv.PermissionAuth, fsm.EncodePolicyIf(cond, c), once, w)
}

// SetQuotaIf is like SetQuota, and fails unless cond holds for the directory's quota. It is retried only under an
// idempotency key, because a first attempt makes the condition false.
func (s *Session) SetQuotaIf(
	ctx context.Context, cond request.Condition, q kv.DirectoryQuota, once kv.Idempotency, w *request.Trace,
) (replayed bool, err error) {
	return s.changeOnce(ctx, kv.PermissionMembers, fsm.EncodeQuotaIf(cond, q), once, w)
}
