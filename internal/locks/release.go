package locks

import (
	"context"
	"errors"

	"github.com/settkv/sett/internal/gate"
	"github.com/settkv/sett/kv"
)

// Release deletes the key of a claim, whether it holds its lock or waits, and reports whether it existed. The key must have
// c.Fence and c.Lease, each unless it is 0.
func Release(ctx context.Context, s gate.Session, c kv.Claim, once kv.Idempotency) (existed bool, err error) {
	t := kv.Txn{Then: []kv.Op{{Kind: kv.OpDelete, Key: c.Key}}, Once: once}
	if c.Fence != 0 {
		t.If = append(t.If, c.Held())
	}
	if c.Lease != 0 {
		t.If = append(t.If, attached(c))
	}
	res, err := s.Txn(ctx, t)
	if errors.Is(err, kv.ErrForbidden) && c.Fence == 0 && c.Lease != 0 { // a token that may only delete can have no condition
		t.If = nil
		res, err = s.Txn(ctx, t)
	}
	return err == nil && res.Succeeded && res.Ops[0].Deleted > 0, err
}
