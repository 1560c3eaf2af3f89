package kv

import "time"

// Counter holds the options of an increment. They need feature level 4.
type Counter struct {
	// Min and Max, if not nil, are inclusive bounds of the sum. An increment whose sum lies outside them fails with
	// ReasonOutOfBounds, and changes nothing.
	Min, Max *int64
	// TTL is the time to live of the key if the increment creates it; 0 means none. A key that exists keeps its expiry.
	TTL time.Duration
}

// ReasonOutOfBounds marks the conflict of an increment with the bounds of its Counter. If the key expires within a
// week, Error.RetryAfter is the time until then.
const ReasonOutOfBounds Reason = "out-of-bounds"

// Check rejects bounds that no number meets, and a time to live that is out of range.
func (c Counter) Check() error {
	if c.Min != nil && c.Max != nil && *c.Min > *c.Max {
		return NotApplied(CodeInvalidArgument, "min (%d) is greater than max (%d)", *c.Min, *c.Max)
	}
	if c.TTL != 0 {
		return CheckTTL(c.TTL)
	}
	return nil
}

// CompareInteger returns the condition that the decimal integer in key compares with n as op says. An absent key counts
// as 0, as for an increment. A value that is no 64-bit integer fails the whole transaction with CodeConflict.
func CompareInteger(key string, op CondOp, n int64) Cond {
	return Cond{Key: key, Target: CondInteger, Op: op, Number: uint64(n)}
}
