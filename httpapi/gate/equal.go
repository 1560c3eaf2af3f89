package gate

import (
	"bytes"
	"context"

	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/kv"
)

// WithoutEqual returns the batch of a bulk load without the puts that would store what their keys have already. Those
// count as applied at the moment of the read. If the read fails, for lack of the permission or of memory, all stay.
func (s Session) WithoutEqual(ctx context.Context, ops []kv.Op) []kv.Op {
	c := s.c
	gets := make([]kv.Op, len(ops))
	for i := range ops {
		gets[i] = kv.Op{Kind: kv.OpGet, Key: ops[i].Key}
	}
	memory := budget.Grant{Account: c.g.Budget.Requests, Token: c.ops.Caller()}
	defer memory.Release()
	admit := func(n int) error { return memory.Grow(int64(n) + itemBytes) }
	res, err := c.ops.View(c.bound(ctx), kv.Txn{Then: gets}, kv.ReadOptions{}, admit, &c.Trace)
	if err != nil {
		return ops
	}
	written := map[string]bool{} // a later put of such a key must take the earlier change back
	needed := ops[:0]
	for i, op := range ops {
		it := res.Ops[i].Item
		equal := it != nil && op.Kind == kv.OpPut && bytes.Equal(op.Value, it.Value) &&
			op.ContentType == it.ContentType && op.Lease == it.Lease && op.TTL == 0 && op.ExpiresAt.Equal(it.ExpiresAt)
		if !equal || written[op.Key] {
			written[op.Key] = true
			needed = append(needed, op)
		}
	}
	return needed
}
