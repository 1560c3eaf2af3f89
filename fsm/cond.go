package fsm

import (
	"bytes"
	"cmp"

	"github.com/settkv/sett/kv"
)

// holds evaluates a condition. If the condition is false, failed is the mod revision of the first key that does not
// meet it.
func (t *txn) holds(c *kv.Cond) (ok bool, failed kv.Revision, err error) {
	var last *record
	if c.Range == nil {
		var s *slot
		if s, err = t.at(c.Key); err == nil {
			last = s.next
			ok, err = t.meets(c, last)
		}
	} else {
		err = t.each(t.v, *c.Range, false, func(_ string, _ *slot, r *record) (_ bool, err error) {
			last = r
			ok, err = t.meets(c, r)
			return ok, err
		})
		if err == nil && last == nil {
			ok, err = t.meets(c, nil)
		}
	}
	if !ok && last != nil {
		failed = last.mod
	}
	return ok, failed, err
}

// meets reports whether a key meets a condition. r is nil if the key is absent.
func (t *txn) meets(c *kv.Cond, r *record) (bool, error) {
	exists := r != nil
	if !exists {
		r = &record{}
	}
	switch c.Target {
	case kv.CondModRevision:
		return compare(uint64(r.mod), c.Op, c.Number), nil
	case kv.CondCreateRevision:
		return compare(uint64(r.create), c.Op, c.Number), nil
	case kv.CondVersion:
		return compare(r.version, c.Op, c.Number), nil
	case kv.CondLease:
		return compare(r.lease, c.Op, kv.LeaseID(c.Number)), nil
	case kv.CondExists:
		return exists == (c.Number == 1), nil
	}
	if !exists || c.Op == kv.CmpEqual && c.Range == nil {
		return exists && r.hasValue(c.Value), nil
	}
	order, err := t.compareValue(r, c.Value)
	return compare(order, c.Op, 0), err
}

// hasValue reports whether the value equals v. A value in pieces is compared by its hash.
func (r *record) hasValue(v []byte) bool {
	switch {
	case r.size != uint64(len(v)):
		return false
	case r.inPieces():
		return r.hash == hashValue(v)
	}
	return bytes.Equal(r.value, v)
}

// compareValue compares the value of r with v, like bytes.Compare. If the value is stored in pieces, it stops reading
// them at the first difference.
func (t *txn) compareValue(r *record, v []byte) (int, error) {
	if !r.inPieces() {
		return bytes.Compare(r.value, v), nil
	}
	for _, u := range r.runs {
		for i := range u.count {
			b, err := t.v.image.piece(u.piece(i))
			if err == nil {
				err = t.countCompared(uint64(len(b)))
			}
			n := min(len(b), len(v))
			if order := bytes.Compare(b, v[:n]); order != 0 || err != nil {
				return order, err
			}
			v = v[n:]
		}
	}
	return cmp.Compare(0, len(v)), nil
}

// countCompared counts bytes of pieces that are read for a comparison.
func (t *txn) countCompared(n uint64) error {
	if t.abandoned != nil { // as in visit
		return t.abandoned()
	}
	t.compared += n
	if limit := t.limits.scaled(maxComparedBytes); t.compared > limit {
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
