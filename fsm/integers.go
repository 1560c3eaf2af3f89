package fsm

import (
	"bytes"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/kv"
)

// integerOf returns the decimal integer in r, or 0 if r is nil. ok is false if the value is no 64-bit integer.
func integerOf(r *mvcc.Record) (n int64, ok bool) {
	const maxBytes = 20 // no int64 is longer
	if r == nil {
		return 0, true
	}
	n, err := strconv.ParseInt(string(r.Value), 10, 64)
	return n, err == nil && r.Size <= maxBytes
}

// errNoInteger rejects a value for which integerOf has failed. It explains the most common cause.
func errNoInteger(subject string, r *mvcc.Record) error {
	hint := ""
	if bytes.HasSuffix(r.Value, []byte{'\n'}) {
		hint = " (it ends in a newline; store it without one, for example with printf)"
	}
	return kv.NotApplied(kv.CodeConflict, "%s is not a 64-bit decimal integer%s", subject, hint)
}

// meetsInteger evaluates a kv.CondInteger. r is nil if the key is absent.
func meetsInteger(c *kv.Cond, key string, r *mvcc.Record) (bool, error) {
	n, ok := integerOf(r)
	if !ok {
		return false, errNoInteger(fmt.Sprintf("a condition compares %+.64q with a number, but the value", key), r)
	}
	return compare(n, c.Op, int64(c.Number)), nil
}

func (t *txn) incr(op *kv.Op, s *slot) (int64, error) {
	n, ok := integerOf(s.next)
	if !ok {
		return 0, errNoInteger("incr: the value", s.next)
	}
	if (op.By > 0 && n > math.MaxInt64-op.By) || (op.By < 0 && n < math.MinInt64-op.By) {
		return 0, kv.NotApplied(kv.CodeConflict, "incr: %d plus %d overflows a 64-bit integer", n, op.By)
	}
	r := mvcc.Record{Value: strconv.AppendInt(nil, n+op.By, 10)}
	if s.next != nil {
		r.ContentType, r.Expires, r.Lease = s.next.ContentType, s.next.Expires, s.next.Lease
	}
	if op.Counter != nil {
		if err := t.checkBounds(op, n, r.Expires); err != nil {
			return 0, err
		}
		if s.next == nil {
			r.Expires = t.expiry(&kv.Op{TTL: op.Counter.TTL})
		}
	}
	return n + op.By, t.set(s, r, nil)
}

// maxRetryAfter is the longest wait that a rejected increment reports. An encoded result holds up to 24 days.
const maxRetryAfter = 7 * 24 * time.Hour

// checkBounds rejects an increment of n whose sum lies outside the bounds of its counter. expires is the key's expiry.
func (t *txn) checkBounds(op *kv.Op, n int64, expires uint64) error {
	var outside string
	switch c, sum := op.Counter, n+op.By; {
	case c.Min != nil && sum < *c.Min:
		outside = fmt.Sprint("less than the min of ", *c.Min)
	case c.Max != nil && sum > *c.Max:
		outside = fmt.Sprint("more than the max of ", *c.Max)
	default:
		return nil
	}
	e := kv.NotApplied(kv.CodeConflict, "incr of %+.64q: %d plus %d is %s", op.Key, n, op.By, outside)
	e.Reason = kv.ReasonOutOfBounds
	if left := max(expires, t.clock+1) - t.clock; expires != 0 && left <= uint64(maxRetryAfter/time.Millisecond) {
		e.RetryAfter = time.Duration(left) * time.Millisecond
	}
	return e
}
