package command

import (
	"cmp"
	"time"

	"github.com/settkv/sett/internal/state/codec"
	"github.com/settkv/sett/kv"
)

const (
	maxExpiresAt = 253_402_300_799_999 // milliseconds; the end of the year 9999
	MaxTTL       = 100 * 366 * 24 * time.Hour
	// MaxContentTypeBytes bounds the content type of a key.
	MaxContentTypeBytes = 1 << 10
)

// ValidateTxn returns an error if no state could make t valid.
func ValidateTxn(t kv.Txn) (err error) {
	if err := t.CheckDepth(); err != nil {
		return err
	}
	for c, op := range t.Parts {
		if c != nil {
			err = validateCond(c)
		} else {
			err = cmp.Or(validateOp(op), validateOptions(op))
		}
		if err != nil {
			break
		}
	}
	return err
}

func badTxn(format string, args ...any) error {
	return kv.NotApplied(kv.CodeInvalidArgument, format, args...)
}

func validateCond(c *kv.Cond) error {
	switch {
	case c.Key == "" && c.Range == nil:
		return badTxn("a condition has an empty key")
	case c.Key != "" && c.Range != nil:
		return badTxn("a condition has both a key and a range")
	case c.Range != nil && max(len(c.Range.Start), len(c.Range.End))-1 > kv.MaxKeyBytesBound:
		return kv.NotApplied(kv.CodeTooLarge, "the range of a condition has a bound that is longer than %d bytes", kv.MaxKeyBytesBound)
	case condTargetLevels[c.Target] == 0:
		return badTxn("a condition has an unknown target")
	case condOpLevels[c.Op] == 0:
		return badTxn("a condition has an unknown comparison")
	case c.Target == kv.CondExists && c.Op != kv.CmpEqual:
		return badTxn("existence compares for equality only")
	}
	return nil
}

func validateOp(op *kv.Op) error {
	// The end of a range that contains only the longest key is one byte longer than that key.
	longest := max(len(op.Key), len(op.Range.Start)-1, len(op.Range.End)-1)
	switch {
	case opLevels[op.Kind] == 0:
		return badTxn("an operation has an unknown kind")
	case op.Key == "" && !IsRange(op.Kind) && op.Kind != kv.OpTxn:
		return badTxn("an operation has an empty key")
	case longest > kv.MaxKeyBytesBound:
		return kv.NotApplied(kv.CodeTooLarge, "a key of %d bytes is longer than %d", longest, kv.MaxKeyBytesBound)
	case op.TTL < 0 || op.TTL > MaxTTL || op.TTL%time.Millisecond != 0: // a command holds whole milliseconds
		return badTxn("a ttl is out of range")
	case !op.ExpiresAt.IsZero() && (op.Kind != kv.OpPut || op.TTL != 0):
		return badTxn("an expiry time is allowed only for a put without a ttl")
	case !op.ExpiresAt.IsZero() && (codec.Millis(op.ExpiresAt) < 1 || codec.Millis(op.ExpiresAt) > maxExpiresAt):
		return badTxn("the expiry time is out of range")
	case op.Kind == kv.OpTouch && op.TTL == 0:
		return badTxn("touch needs a ttl")
	case len(op.ContentType) > MaxContentTypeBytes:
		return badTxn("a content type is longer than %d bytes", MaxContentTypeBytes)
	case op.Kind == kv.OpRange && op.Query == nil && (op.Limit < 1 || op.Limit > kv.MaxRangeLimit):
		return badTxn("the limit of a range is 1 to %d", kv.MaxRangeLimit)
	case op.Kind == kv.OpDeleteRange && (op.Limit < 0 || op.Limit > kv.MaxTouchedKeys):
		return badTxn("the limit of a delete is at most %d", kv.MaxTouchedKeys)
	}
	return nil
}

// validateOptions checks the fields of op that the second feature level has added.
func validateOptions(op *kv.Op) error {
	leased := op.Lease != 0 || op.KeepLease
	switch q := op.Query; {
	case (op.Txn != nil) != (op.Kind == kv.OpTxn):
		return badTxn("a nested transaction must be an operation of its own")
	case (leased || op.KeepValue) && op.Kind != kv.OpPut:
		return badTxn("only a put can have a lease, or keep the lease or the value")
	case leased && (op.TTL != 0 || !op.ExpiresAt.IsZero()):
		return badTxn("a key can have a lease or a ttl, but not both")
	case op.KeepLease && op.Lease != 0:
		return badTxn("a put that keeps the lease can't name one")
	case op.KeepValue && (len(op.Value) > 0 || op.ContentType != ""):
		return badTxn("a put that keeps the value can't have a value or a content type")
	case q != nil && (op.Kind != kv.OpRange || op.Limit < 0 || q.SortBy > kv.SortValue):
		return badTxn("a query needs a range, a limit of 0 or more, and a known sort target")
	}
	return nil
}
