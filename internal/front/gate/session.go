package gate

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/settkv/sett/internal/base/budget"
	"github.com/settkv/sett/internal/base/staged"
	"github.com/settkv/sett/internal/front/top"
	"github.com/settkv/sett/kv"
)

// Session executes the operations of an admitted call. Its methods are those of Backend, with the rules, the limits and the
// audit record added. They set the call's Revision, Replayed and Trace, and their errors are those of Call.Explain.
type Session struct{ c *Call }

// do begins a new record, after it has written that of an earlier operation. Then it calls f unless the arguments are invalid.
func (s Session) do(write bool, target string, invalid error, f func() error) error {
	c := s.c
	if c.record.begun {
		c.audit()
		c.noteSent(0, true)
		c.record, c.Revision = record{}, 0
	}
	c.Write, c.record.begun, c.record.target = write, true, target
	if invalid != nil {
		return c.settle(invalid)
	}
	return c.settle(f())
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

// bound gives ctx the call's Timeout unless it has a deadline. Otherwise a client could hold its slot for ever.
func (c *Call) bound(ctx context.Context) context.Context {
	if _, ok := ctx.Deadline(); ok {
		return ctx
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	c.cleanup = append(c.cleanup, cancel)
	return ctx
}

// Get reads one key.
func (s Session) Get(ctx context.Context, key string, o kv.ReadOptions) (it kv.Item, err error) {
	c := s.c
	err = s.read(key, c.g.cfg.Store.Settings().CheckKey(key), func() error {
		var rev kv.Revision
		it, rev, err = c.backend.Get(c.bound(ctx), key, o, c.admitResponseMemory, &c.Trace)
		if err == nil || errors.Is(err, kv.ErrNotFound) {
			c.Revision = rev
		}
		s.charge(sizeOf(&it))
		c.note(top.Use{Key: key, Scope: top.OneKey, Reads: 1, Bytes: sizeOf(&it)})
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
		if res, err = c.backend.View(c.bound(ctx), t, o, c.admitResponseMemory, &c.Trace); err == nil {
			c.Revision = res.Revision
			s.chargeResult(&res)
		}
		c.noteTxn(&t, &res, err != nil)
		return err
	})
	return res, err
}

// Txn executes a transaction as a write; read-only ones belong to View. It rounds the TTLs in t up to whole milliseconds.
func (s Session) Txn(ctx context.Context, t kv.Txn) (res kv.TxnResult, err error) {
	c := s.c
	t.Patient = false // only parts may wait, and exceed max_request_bytes
	err = s.write("", CheckIdempotencyKey(t.Once.Key), func() error {
		if c.staged != nil {
			res, err = c.staged.Result(c.bound(ctx))
			c.staged = nil
		} else if err = s.admitTxnMemory(ctx, t); err == nil {
			res, err = c.backend.Txn(budget.With(c.writing(c.bound(ctx)), &c.Hold), t, &c.Trace)
		} else {
			return err
		}
		c.Revision, c.Replayed = res.Revision, res.Replayed
		if err == nil && c.record.listed {
			c.ListOps(executed(&t, &res))
		}
		s.chargeResult(&res)
		c.noteTxn(&t, &res, err != nil)
		return err
	})
	return res, err
}

// Stage does the part of Txn that comes before the proposal, for a Metered call. It returns nil, and has no effect, if that would wait or
// fail. The caller must propose a result that is not nil, and must then call Txn with the same t in either case.
func (s Session) Stage(t kv.Txn) staged.Txn {
	c := s.c
	if t.Patient = false; c.Metered && c.g.cfg.Stage != nil && CheckIdempotencyKey(t.Once.Key) == nil && s.admitTxnMemory(expired, t) == nil {
		c.staged = c.g.cfg.Stage(c.writing(expired), c.backend, t, &c.Trace)
	}
	return c.staged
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
		op.TTL = kv.RoundTTL(op.TTL)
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
