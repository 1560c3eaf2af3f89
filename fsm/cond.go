package fsm

import (
	"bytes"
	"cmp"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/kv"
)

// holds evaluates a condition. If the condition is false, failed is the mod revision of the first key that does not
// meet it.
func (t *txn) holds(c *kv.Cond) (ok bool, failed kv.Revision, err error) {
	var last *mvcc.Record
	if c.Range == nil {
		var s *slot
		if s, err = t.at(c.Key); err == nil {
			last = s.next
			ok, err = t.meets(c, c.Key, last)
		}
	} else {
		err = t.each(t.v, *c.Range, false, func(key string, _ *slot, r *mvcc.Record) (_ bool, err error) {
			last = r
			ok, err = t.meets(c, key, r)
			return ok, err
		})
		if err == nil && last == nil {
			ok, err = t.meets(c, "", nil)
		}
	}
	if !ok && last != nil {
		failed = last.Mod
	}
	return ok, failed, err
}

// meets reports whether a key meets a condition. r is nil if the key is absent.
func (t *txn) meets(c *kv.Cond, key string, r *mvcc.Record) (bool, error) {
	if c.Target == kv.CondInteger {
		return meetsInteger(c, key, r)
	}
	exists := r != nil
	if !exists {
		r = &mvcc.Record{}
	}
	switch c.Target {
	case kv.CondModRevision:
		return compare(uint64(r.Mod), c.Op, c.Number), nil
	case kv.CondCreateRevision:
		return compare(uint64(r.Create), c.Op, c.Number), nil
	case kv.CondVersion:
		return compare(r.Version, c.Op, c.Number), nil
	case kv.CondLease:
		return compare(r.Lease, c.Op, kv.LeaseID(c.Number)), nil
	case kv.CondExists:
		return exists == (c.Number == 1), nil
	}
	if !exists || c.Op == kv.CmpEqual && c.Range == nil {
		return exists && r.HasValue(c.Value), nil
	}
	order, err := t.compareValue(r, c.Value)
	return compare(order, c.Op, 0), err
}

// compareValue compares the value of r with v, like bytes.Compare. If the value is stored in pieces, it stops reading
// them at the first difference.
func (t *txn) compareValue(r *mvcc.Record, v []byte) (int, error) {
	if !r.InPieces() {
		return bytes.Compare(r.Value, v), nil
	}
	for p := range mvcc.PiecesIn(r.Runs) {
		b, err := t.v.image.Piece(p)
		if err == nil {
			err = t.countCompared(uint64(len(b)))
		}
		n := min(len(b), len(v))
		if order := bytes.Compare(b, v[:n]); order != 0 || err != nil {
			return order, err
		}
		v = v[n:]
	}
	return cmp.Compare(0, len(v)), nil
}

// countCompared counts bytes of pieces that are read for a comparison.
func (t *txn) countCompared(n uint64) error {
	if t.abandoned != nil { // as in visit
		return t.abandoned()
	}
	t.compared += n
	if limit := t.limits.Scaled(command.MaxComparedBytes); t.compared > limit {
		return kv.NotApplied(kv.CodeTooLarge, "a transaction may compare or sort %d bytes of values at most; name smaller ranges", limit)
	}
	return nil
}

func compare[T cmp.Ordered](a T, op kv.CondOp, b T) bool {
	switch op {
	case kv.CmpEqual:
		return a == b
	case kv.CmpNotEqual:
		return a != b
	case kv.CmpLess:
		return a < b
	case kv.CmpGreater:
		return a > b
	case kv.CmpLessEqual:
		return a <= b
	case kv.CmpGreaterEqual:
		return a >= b
	}
	return false
}
