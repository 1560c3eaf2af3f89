package gate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/settkv/sett/cluster/replica"
	"github.com/settkv/sett/kv"
)

// Session executes the operations of an admitted call. Its methods are those of replica.Session, with the rules, the
// limits and the audit record added. They set the call's Revision, Replayed and Trace, and their errors are those of
// Call.Explain.
type Session struct{ c *Call }

// beginOperation begins a new audit record, after it has written the record of an earlier operation.
func (c *Call) beginOperation(write bool, target string) {
	if c.record.begun {
		c.audit()
		c.noteSent(0, true)
		c.record, c.Revision = record{}, 0
	}
	c.Write = write
	c.record.begun, c.record.target = true, target
}

// do begins an operation, and calls f unless the arguments are invalid.
func (s Session) do(write bool, target string, invalid error, f func() error) error {
	s.c.beginOperation(write, target)
	if invalid != nil {
		return s.c.settle(invalid)
	}
	faults := &s.c.g.cfg.Faults
	if faults.Before != nil {
		if err := faults.Before(); err != nil {
			return s.c.settle(err)
		}
	}
	if faults.After != nil {
		defer faults.After(&s.c.Trace)
	}
	return s.c.settle(f())
}

func (s Session) write(target string, invalid error, f func() error) error {
	return s.do(true, target, invalid, f)
}

// read is do for a read of a key, or of the keys from it on.
func (s Session) read(key string, invalid error, f func() error) error {
	err := s.do(false, key, invalid, f)
	s.c.record.isKey = true
	return err
}

// attach returns a context that describes the call to the replica.
func (c *Call) attach(ctx context.Context) context.Context { return replica.WithCall(ctx, &c.about) }

// bound is like attach, and gives ctx the call's Timeout unless ctx has a deadline. Otherwise a client could hold its
// slot for ever.
func (c *Call) bound(ctx context.Context) context.Context {
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.Timeout)
		c.cleanup = append(c.cleanup, cancel)
	}
	return c.attach(ctx)
}

// Get reads one key.
func (s Session) Get(ctx context.Context, key string, o kv.ReadOptions) (it kv.Item, err error) {
	c := s.c
	err = s.read(key, c.g.cfg.Store.Settings().CheckKey(key), func() error {
		var rev kv.Revision
		it, rev, err = c.ops.Get(c.bound(ctx), key, o, c.admitResponseMemory, &c.Trace)
		if err == nil || errors.Is(err, kv.ErrNotFound) {
			c.Revision = rev
		}
		s.charge(sizeOf(&it))
		c.note(TopUse{Key: key, Scope: OneKey, Reads: 1, Bytes: sizeOf(&it)})
		return err
	})
	return it, err
}

// View evaluates a read-only transaction.
func (s Session) View(ctx context.Context, t kv.Txn, o kv.ReadOptions) (res kv.TxnResult, err error) {
	c := s.c
	err = s.read("", require(t.ReadOnly(), "a read-only transaction has only get, range and nested read-only transactions"), func() error {
		if err = s.admitTxnMemory(ctx, t); err != nil {
			return err
		}
		if res, err = c.ops.View(c.bound(ctx), t, o, c.admitResponseMemory, &c.Trace); err == nil {
			c.Revision = res.Revision
			s.chargeResult(&res)
		}
		c.noteTxn(&t, &res, err != nil)
		return err
	})
	return res, err
}

// admitTxnMemory checks t against the rules. Unless the front end has done so, it names t in the audit record and
// admits its bytes.
func (s Session) admitTxnMemory(ctx context.Context, t kv.Txn) error {
	c := s.c
	if c.Target == nil {
		c.ListOps(t)
	}
	if err := c.g.cfg.Store.Settings().CheckTxn(t); err != nil {
		return err
	}
	size := 0
	var last *kv.Op // to expire
	for cond, op := range t.Parts {
		if cond != nil {
			size += cond.KeyBytes() + len(cond.Value)
			continue
		}
		size += len(op.Key) + len(op.Value) + len(op.Range.Start) + len(op.Range.End)
		op.TTL, op.Delay = kv.RoundTTL(op.TTL), kv.RoundTTL(op.Delay)
		if !op.ExpiresAt.IsZero() && (last == nil || op.ExpiresAt.After(last.ExpiresAt)) {
			last = op
		}
	}
	if last != nil {
		now, err := c.g.cfg.Store.Now(c.bound(ctx))
		if err := cmp.Or(err, CheckExpiry(last, now)); err != nil {
			return err
		}
	}
	if c.Metered {
		return nil
	}
	s.charge(size)
	if t.Patient { // the memory of a part is free again when the next one begins
		c.memory.Release()
	}
	return c.Grow(RequestBytes + int64(size))
}

// charge counts keys and values for the byte limit, unless the front end counts the bytes on the wire.
func (s Session) charge(n int) {
	if !s.c.Metered {
		s.c.g.clients.charge(s.c.names, n)
	}
}

func (s Session) chargeResult(res *kv.TxnResult) {
	n := 0
	for it := range res.Items {
		n += sizeOf(it)
	}
	s.charge(n)
}

func sizeOf(it *kv.Item) int {
	if it == nil {
		return 0
	}
	return len(it.Key) + len(it.Value)
}

// CheckIdempotencyKey rejects a key that is too long, or reserved for parts.
func CheckIdempotencyKey(key string) error {
	return cmp.Or(require(len(key) <= kv.MaxOnceKeyBytes, "an idempotency key has 1 to 128 bytes"),
		require(!strings.HasPrefix(key, "\x00"), "an idempotency key must not begin with a NUL byte"))
}

// CheckExpiry rejects an operation whose key would expire more than kv.MaxTTL after the cluster time now.
func CheckExpiry(op *kv.Op, now time.Time) error {
	return require(op.ExpiresAt.Sub(now) <= kv.MaxTTL, "expires_at is more than 100 years away")
}

// require returns an error with code invalid-argument unless ok is set.
func require(ok bool, rule string) error {
	if ok {
		return nil
	}
	return kv.Errorf(kv.CodeInvalidArgument, "%s", rule)
}

func checkLimit(limit int) error {
	return require(limit >= 1 && limit <= kv.MaxRangeLimit, fmt.Sprintf("the limit is 1 to %d", kv.MaxRangeLimit))
}
