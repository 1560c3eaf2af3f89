package gate

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"log/slog"
	"strconv"

	"github.com/settkv/sett/kv"
)

// A bulk load, a paged delete and an undo can be too big for one transaction, so they are executed in parts. Each part has an idempotency
// key, so that the backend can retry it if its response is lost.

// deletePageKeys is the number of keys that one part of a paged delete deletes.
const deletePageKeys = 10_000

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
	res, err = c.backend.Begin(&c.about, t, &c.Trace).Result(c.attach(ctx))
	c.noteTxn(&t, &res, err != nil)
	if once.Key == "" && errors.Is(err, kv.ErrOutcomeUnknown) { // the backend advises a retry with a key that the client doesn't know
		return res, kv.Unknown(err, "the last batch may have been applied: the leader's response was lost")
	}
	if err == nil && len(ops) > 0 {
		c.record.parts++
		c.record.status = c.Success
		if c.g.cfg.Audit != nil {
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
			if err = s.c.g.Stopping(); err == nil {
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

// DeletePages deletes a range in parts, and returns the number of keys. pages has the revisions that it has made.
// Under an idempotency key, a retry continues where the last attempt ended.
func (s Session) DeletePages(r kv.Range, once kv.Idempotency) (total uint64, pages []kv.Revision, err error) {
	key, replayed := once.Key, true
	err = s.write("", cmp.Or(r.Check(), CheckIdempotencyKey(key)), func() error {
		for page := 1; ; page++ {
			res, err := s.part(s.c.ctx, []kv.Op{{Kind: kv.OpDeleteRange, Range: r, Limit: deletePageKeys}}, once)
			if err == nil {
				total, replayed = total+res.Ops[0].Deleted, replayed && res.Replayed
				if res.Ops[0].Deleted > 0 {
					pages = append(pages, res.Revision)
				}
				if !res.Ops[0].More {
					s.c.Revision, s.c.Replayed = res.Revision, replayed && key != ""
					return nil
				}
				err = s.c.g.Stopping()
			}
			switch {
			case err != nil && s.c.record.parts > 0:
				return kv.Unknown(err, "%d keys were deleted, and then: %s; retry the request to delete the rest", total, kv.AsError(err).Msg)
			case err != nil:
				return err
			case key != "": // all versions must derive the same keys
				sum := Digest([]byte("page"), []byte(key))
				once.Key = "\x00" + base64.RawURLEncoding.EncodeToString(sum[:]) + "." + strconv.Itoa(page)
			}
		}
	})
	return total, pages, err
}
