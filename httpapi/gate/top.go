package gate

import (
	"cmp"
	"context"
	"fmt"

	"github.com/settkv/sett/kv"
)

// OwnTop returns this node's part of Session.Top.
func (g *Gate) OwnTop(depth int) kv.Top { return g.top.Report(depth) }

// Top returns the busiest prefixes, keys and clients of the cluster. It needs the permission debug, and names only the prefixes and keys
// that the caller may read.
func (s Session) Top(ctx context.Context, q kv.TopQuery) (kv.Top, error) {
	c := s.c
	q.Depth, q.Limit = cmp.Or(q.Depth, kv.DefaultTopDepth), cmp.Or(q.Limit, kv.DefaultTopLimit)
	invalid := require(q.Depth >= 1 && q.Depth <= kv.MaxTopDepth && q.Limit >= 1 && q.Limit <= kv.MaxTopLimit,
		fmt.Sprintf("the depth is 1 to %d, and the limit 1 to %d", kv.MaxTopDepth, kv.MaxTopLimit))
	return run(s.read, "", invalid, func() (kv.Top, error) {
		ctx := c.bound(ctx)
		if err := c.ops.May(ctx, kv.PermissionDebug); err != nil {
			return kv.Top{}, err
		}
		id, err := c.replica.Identity(ctx)
		if err != nil {
			return kv.Top{}, err
		}
		c.record.waits = true
		readable := func(name string) bool { return id.Policy.Allows(name, kv.PermissionRead) }
		return CollectTop(ctx, c.g.cfg.Tops, q, readable)
	})
}

// note counts a use of the caller for Top.
func (c *Call) note(u TopUse) {
	if c.g.top.On() {
		u.Client = cmp.Or(c.ops.Caller(), c.names[0])
		c.g.top.Add(u)
	}
}

// useOf returns a use of a range without counts.
func useOf(r kv.Range) TopUse {
	if n := len(r.Start); len(r.End) == n+1 && r.End[n] == 0 && r.End[:n] == r.Start {
		return TopUse{Key: r.Start, Scope: OneKey}
	}
	return TopUse{Key: r.Start, Scope: KeyRange}
}

// noteTxn counts the operations of t that were executed, or that would have been if it had not failed.
func (c *Call) noteTxn(t *kv.Txn, res *kv.TxnResult, failed bool) {
	if !c.g.top.On() {
		return
	}
	ops := t.Branch(res.Succeeded || failed)
	if len(ops) == 0 && len(t.If) > 0 && t.If[0].Key != "" {
		c.note(TopUse{Key: t.If[0].Key, Scope: OneKey, Reads: 1})
	}
	for i := range ops {
		op, result := &ops[i], &kv.OpResult{}
		if i < len(res.Ops) {
			result = &res.Ops[i]
		}
		if op.Txn != nil {
			c.noteTxn(op.Txn, cmp.Or(result.Txn, &kv.TxnResult{}), failed)
			continue
		}
		u := TopUse{Key: op.Key, Scope: OneKey}
		if op.Key == "" {
			u = useOf(op.Range)
		}
		if op.Kind == kv.OpGet || op.Kind == kv.OpRange {
			u.Reads = 1
		} else {
			u.Writes, u.Bytes = 1, len(op.Key)+len(op.Value)
		}
		u.Bytes += sizeOf(result.Item) + sizeOf(result.Previous)
		for j := range result.Items {
			u.Bytes += sizeOf(&result.Items[j])
		}
		c.note(u)
	}
}

// noteRange counts a read of r. The bytes that the call sends from now on count for r too.
func (c *Call) noteRange(r kv.Range) {
	u := useOf(r)
	c.record.sent, u.Reads = u, 1
	c.note(u)
}

// noteSent adds n bytes to those of the range. It counts them once they fill a piece, or if now is set.
func (c *Call) noteSent(n int, now bool) {
	u := &c.record.sent
	if u.Scope == NoKey || !c.g.top.On() {
		return
	}
	if u.Bytes += n; u.Bytes >= PieceBytes || now && u.Bytes > 0 {
		c.note(*u)
		u.Bytes = 0
	}
}
