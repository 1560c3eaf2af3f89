package gate

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"log/slog"

	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/jobkey"
)

// A bulk load, a paged delete and an undo can be too big for one transaction, so they are executed in parts. Each part has an idempotency
// key, so that the replica can retry it if its response is lost.

// Digest hashes fields together with their lengths, so that two different lists of fields have different hashes.
func Digest(fields ...[]byte) [sha256.Size]byte {
	h := sha256.New()
	var n [8]byte
	for _, f := range fields {
		binary.BigEndian.PutUint64(n[:], uint64(len(f)))
		h.Write(n[:])
		h.Write(f)
	}
	return [sha256.Size]byte(h.Sum(nil))
}

// part executes ops within the call's Timeout, and audits them at once: the call may go on for hours, and may end with a
// rejection. If once has no key, the part gets a random one.
func (s Session) part(ctx context.Context, ops []kv.Op, once kv.Idempotency) (res kv.TxnResult, err error) {
	c := s.c
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	t := kv.Txn{Then: ops, Once: once, Patient: true}
	if once.Key == "" {
		t.Once.Key = "\x00" + rand.Text()
	}
	c.ListOps(t)
	if err := s.admitTxnMemory(ctx, t); err != nil {
		return res, err
	}
	res, err = c.ops.Begin(&c.about, t, &c.Trace).Result(c.attach(ctx))
	c.noteTxn(&t, &res, err != nil)
	// The replica advises a retry with a key that the client doesn't know.
	if once.Key == "" && errors.Is(err, kv.ErrOutcomeUnknown) {
		return res, kv.Unknown(err, "the last batch may have been applied: the leader's response was lost")
	}
	if err == nil && len(ops) > 0 {
		c.record.parts++
		c.record.status = c.Success
		if c.g.cfg.Audit != nil {
			c.ListOps(executed(&t, &res))
			c.writeRecord("done", res.Revision, slog.Int("part", c.record.parts))
		}
		c.ListOps(kv.Txn{})
	}
	return res, err
}

// Apply executes one batch of a bulk load in one transaction.
type Apply func(ctx context.Context, ops []kv.Op) error

// Load executes a bulk load, which lasts as long as its client wants. It calls read, which passes each batch to apply.
func (s Session) Load(read func(apply Apply) error) error {
	return s.write("", nil, func() error {
		s.c.in.paced = true
		var last kv.TxnResult
		err := read(func(ctx context.Context, ops []kv.Op) (err error) {
			err = s.c.g.Stopping()
			if err == nil {
				last, err = s.part(ctx, ops, kv.Idempotency{})
			}
			return err
		})
		if err == nil {
			s.c.Revision = last.Revision
		}
		return err
	})
}

// FinishedJob returns the key of the first job in a batch of a load that the cluster may have finished, or "".
func (s Session) FinishedJob(ctx context.Context, ops []kv.Op) (string, error) {
	c, q := s.c, request.HistoryQuery{Limit: 1}
	defer c.Hold.Drop()
	for i := range ops {
		if q.Key = ops[i].Key; ops[i].Kind != kv.OpPut || !jobkey.IsJob(q.Key) {
			continue
		}
		h, err := c.replica.History(c.attach(ctx), q, func(n int) error { return c.Hold.Resize(int64(n)) }, &c.Trace)
		if err != nil || h.MayHaveEnded() {
			return q.Key, err
		}
		q.Consistency = kv.Stale // the first read has waited for the leader
	}
	return "", nil
}
