package gate

import (
	"cmp"
	"context"
	"encoding/base64"
	"strconv"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/jobkey"
)

const (
	// deletePageKeys is the number of keys that one part of a paged delete deletes. deletePageBytes bounds them if the
	// part names each.
	deletePageKeys  = 10_000
	deletePageBytes = 1 << 20
	// opBytes is the memory of an operation and its result, without the key.
	opBytes = 512
)

// Deletion selects the keys of DeletePages.
type Deletion struct {
	Range kv.Range
	Match *kv.Patterns
	// Single rejects a deletion with Match if it needs more than one page.
	Single bool
}

// DeletePages deletes keys in parts, and returns their number. pages has the revisions that it has made.
// Under an idempotency key, a retry continues where the last attempt ended.
func (s Session) DeletePages(d Deletion, once kv.Idempotency) (total uint64, pages []kv.Revision, err error) {
	key, replayed := once.Key, true
	deletePage := func(once kv.Idempotency) (kv.TxnResult, bool, error) {
		res, err := s.part(s.c.ctx, []kv.Op{{Kind: kv.OpDeleteRange, Range: d.Range, Limit: deletePageKeys}}, once)
		return res, err == nil && res.Ops[0].More, err
	}
	if d.Match != nil {
		deletePage = (&matchingKeys{s: s, rest: d}).deletePage
	}
	err = s.write("", cmp.Or(d.Range.Check(), CheckIdempotencyKey(key)), func() error {
		for page := 1; ; page++ {
			res, more, err := deletePage(once)
			if err == nil {
				if n := deletedBy(&res); n > 0 {
					total, pages = total+n, append(pages, res.Revision)
				}
				replayed = replayed && res.Replayed
				if !more {
					s.c.Revision, s.c.Replayed = res.Revision, replayed && key != ""
					return nil
				}
				err = s.c.g.Stopping()
			}
			switch {
			case err != nil && s.c.record.parts > 0:
				return kv.Unknown(err, "%d keys were deleted, and then: %s; retry the request to delete the rest",
					total, kv.AsError(err).Msg)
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

func deletedBy(res *kv.TxnResult) (n uint64) {
	for i := range res.Ops {
		n += res.Ops[i].Deleted
	}
	return n
}

// matchingKeys deletes the keys that match patterns. It finds them in this node's data, and names each in the command.
// So the search delays no write, and no node of any version can take the command for the delete of a whole range.
type matchingKeys struct {
	s    Session
	rest Deletion // the keys after page
	page []kv.Op  // found, and not deleted yet
}

// deletePage deletes the next page, and reports whether another one follows.
func (m *matchingKeys) deletePage(once kv.Idempotency) (res kv.TxnResult, more bool, err error) {
	if m.page == nil {
		if err := m.find(); err != nil {
			failure := new(Call).Explain(err) // as for a read, whose timeout leaves no doubt
			failure.Outcome = kv.OutcomeNotApplied
			return res, false, failure
		}
	}
	// The page is one operation, because a retry must have as many as its stored result.
	whole := kv.Op{Kind: kv.OpTxn, Txn: &kv.Txn{Then: m.page}}
	res, err = m.s.part(m.s.c.ctx, []kv.Op{whole}, once)
	if err != nil {
		return res, false, err
	}
	if !res.Replayed { // a stored result may be that of other keys, which an earlier attempt has found
		m.page = nil
	}
	res.Ops = res.Ops[0].Txn.Ops
	return res, res.Ops[len(res.Ops)-1].Kind != kv.OpTxn, nil
}

// find fills the page.
func (m *matchingKeys) find() error {
	c := m.s.c
	start, cancel := context.WithTimeout(c.ctx, c.Timeout)
	defer cancel()
	q := kv.Scan{Range: m.rest.Range, Match: m.rest.Match, KeysOnly: true}
	sc, err := c.ops.Scan(c.attach(start), q, kv.ReadOptions{}, &c.Trace)
	if err != nil {
		return err
	}
	defer sc.Close()
	c.memory.Release() // of the last page
	for bytes := 0; sc.Next(); {
		key := sc.Entry().Item.Key
		switch err := cmp.Or(c.ctx.Err(), c.g.Stopping()); {
		case err != nil:
			return err
		case m.rest.Single && start.Err() != nil:
			return start.Err()
		case sc.Entry().Skipped:
		case len(m.page) < deletePageKeys && bytes < deletePageBytes:
			if err := c.Grow(int64(opBytes + len(key))); err != nil {
				return err
			}
			m.page, bytes = append(m.page, kv.Op{Kind: kv.OpDelete, Key: key}), bytes+len(key)
		case m.rest.Single:
			return kv.Errorf(kv.CodeTooLarge, "more than %d keys, or %d bytes of keys, match; narrow the pattern",
				deletePageKeys, deletePageBytes)
		default:
			m.rest.Range.Start = key
			return m.addDelayedJobs()
		}
	}
	m.page = append(m.page, endOfPages(m.rest.Range))
	return sc.Err()
}

// addDelayedJobs moves jobs from later pages to the page with their delays. A worker would get them in between.
func (m *matchingKeys) addDelayedJobs() error {
	for _, op := range m.page {
		job := jobkey.Delayed(op.Key)
		if job == "" || !m.rest.Range.Contains(job) || !m.rest.Match.Matches(job) {
			continue
		}
		if err := m.s.c.Grow(int64(opBytes + len(job))); err != nil {
			return err
		}
		m.page = append(m.page, kv.Op{Kind: kv.OpDelete, Key: job})
	}
	return nil
}

// endOfPages returns the operation that ends the last page in r. It does nothing, because a transaction without
// conditions never takes its Else. But its result tells a retry that the delete was complete. It also makes a page
// without keys a write, which gets the stored result of its idempotency key.
func endOfPages(r kv.Range) kv.Op {
	return kv.Op{Kind: kv.OpTxn, Txn: &kv.Txn{Else: []kv.Op{{Kind: kv.OpDelete, Key: cmp.Or(r.Start, "\x00")}}}}
}
