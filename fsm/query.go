package fsm

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/cost"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/jobkey"
)

// each calls f with the keys of a range in v, until it returns false. own is nil if the key has no slot.
func (t *txn) each(v *view, r kv.Range, reverse bool, f func(key string, own *slot, rec *mvcc.Record) (bool, error)) error {
	if t.ranges++; t.ranges > 1 {
		if err := t.visit(command.RangeCost); err != nil {
			return err
		}
	}
	scan, err := v.scan(r, reverse)
	if err != nil {
		return err
	}
	defer scan.close()
	for {
		key, own, rec, err := scan.next()
		if err != nil || key == "" {
			return err
		}
		if err := t.visit(1); err != nil {
			return err
		}
		if own != nil {
			rec = own.next
		}
		if rec == nil {
			continue
		}
		if more, err := f(key, own, rec); !more || err != nil {
			return err
		}
	}
}

func (t *txn) deleteRange(op *kv.Op) (kv.OpResult, error) {
	res := kv.OpResult{Kind: op.Kind}
	var delayed []string // the jobs of the deleted delays
	err := t.each(t.v, op.Range, false, func(key string, own *slot, rec *mvcc.Record) (bool, error) {
		if res.More = op.Limit > 0 && res.Deleted == uint64(op.Limit); res.More {
			rest := kv.Range{Start: key, End: op.Range.End}
			delayed = slices.DeleteFunc(delayed, func(job string) bool { return !rest.Contains(job) })
			return false, nil
		}
		if op.Limit > 0 && !op.Previous && t.level >= feature.Delays {
			if job := jobkey.Delayed(key); job != "" {
				delayed = append(delayed, job)
			}
		}
		if op.Previous && t.level >= feature.ExtendedTxns { // older versions ignore the flag
			if err := t.addItem(&res, key, rec, op.KeysOnly); err != nil {
				return false, err
			}
		}
		res.Deleted++
		if t.inTail(op, key) {
			return true, t.write(len(key))
		}
		if own == nil {
			own = t.v.enter(key, rec)
		}
		return true, t.remove(own)
	})
	if err == nil && res.More {
		err = t.deleteJobs(&res, delayed)
	}
	return res, err
}

// deleteJobs adds jobs to the page of a delete that has their delays. A worker would get them before their own page.
func (t *txn) deleteJobs(res *kv.OpResult, keys []string) error {
	for _, key := range keys {
		job, err := t.at(key)
		if err == nil && job.next != nil {
			res.Deleted++
			err = t.remove(job)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (t *txn) addItem(res *kv.OpResult, key string, rec *mvcc.Record, keysOnly bool) (err error) {
	var it *kv.Item
	if !keysOnly {
		it, err = t.item(key, rec)
	} else {
		err = t.countReturned(key, rec, 0)
		if t.wanted {
			it = rec.Item(key)
			it.Value = nil
		}
	}
	if err == nil && it != nil {
		res.Items = append(res.Items, *it)
	}
	return err
}

const fewSorted = 4

func (t *txn) readRange(op *kv.Op) (kv.OpResult, error) {
	res := kv.OpResult{Kind: op.Kind}
	q, limit := command.QueryOf(op)
	v, err := t.viewAt(q.Revision)
	if err != nil {
		return res, err
	}
	counts, sorts, found := q.Count || q.CountOnly, q.SortBy != kv.SortKey, 0
	best := ranking{t: t, by: q.SortBy, reverse: op.Reverse, limit: limit}
	// A scan backwards is slower. Sorting a few keys by a number stays far below MaxSortedBytes in either direction, so
	// nodes that scan backwards reach the same result.
	reverse := op.Reverse && (!sorts || q.SortBy == kv.SortValue || limit > fewSorted)
	err = t.each(v, op.Range, reverse, func(key string, _ *slot, rec *mvcc.Record) (bool, error) {
		if counts {
			res.Count++
		}
		if q.CountOnly || !q.Admits(rec.Create, rec.Mod) {
			return true, nil
		}
		if found++; found > command.MaxVisitedKeys && op.Limit == 0 && t.abandoned == nil { // see command.encodeOp
			return false, kv.NotApplied(kv.CodeTooLarge,
				"a range of a write may return %d keys at most; give it a limit of at most that", command.MaxVisitedKeys)
		}
		res.More = found > limit
		switch {
		case sorts:
			return true, best.add(key, rec)
		case res.More:
			return counts, nil
		}
		return true, t.addItem(&res, key, rec, op.KeysOnly)
	})
	best.prune()
	for i := 0; err == nil && i < len(best.keys); i++ {
		err = t.addItem(&res, best.keys[i].key, best.keys[i].rec, op.KeysOnly)
	}
	return res, err
}

// viewAt returns the data at a past revision, or with 0 the data that the transaction sees. The image lacks the history
// of uncommitted commands, so command.KindPastTxn commits them first. To keep that history in memory would make every
// put pay for a rare request.
func (t *txn) viewAt(rev kv.Revision) (*view, error) {
	if rev == 0 {
		return t.v, nil
	}
	if err := t.v.image.Readable(rev, t.floor); err != nil {
		e := kv.AsError(err)
		e.Outcome = kv.OutcomeNotApplied
		return nil, e
	}
	return newView(t.v.image.Past(rev, t.visit)), t.visit(command.PastCost)
}

// ranking finds the first keys of a range in an order other than that of the keys. It holds twice its limit at most.
type ranking struct {
	t       *txn
	by      kv.SortTarget
	reverse bool
	limit   int
	keys    []ranked
	// held is the memory of keys, and admitted the most that it has been.
	held, admitted int
}

// ranked is a key with the number or the value by which it is sorted.
type ranked struct {
	key    string
	rec    *mvcc.Record
	number uint64
	value  []byte
	memory int
}

func (r *ranking) add(key string, rec *mvcc.Record) (err error) {
	k := ranked{key: key, rec: rec, memory: cost.RecordMemory + len(key) + len(rec.ContentType) + len(rec.Value)}
	if r.by == kv.SortValue && rec.InPieces() {
		k.memory += int(rec.Size)
		err = r.t.countCompared(rec.Size)
	}
	if err = cmp.Or(err, r.hold(k.memory)); err != nil {
		return err
	}
	switch r.by {
	case kv.SortVersion:
		k.number = rec.Version
	case kv.SortCreateRevision:
		k.number = uint64(rec.Create)
	case kv.SortModRevision:
		k.number = uint64(rec.Mod)
	default:
		k.value, err = r.t.v.image.Value(rec)
	}
	if r.keys = append(r.keys, k); len(r.keys) >= 2*r.limit {
		r.prune()
	}
	return err
}

// hold admits n more bytes.
func (r *ranking) hold(n int) error {
	r.held += n
	if limit := r.t.limits.Scaled(command.MaxSortedBytes); uint64(r.held) > limit {
		return kv.NotApplied(kv.CodeTooLarge, "a sorted range may take %d bytes of memory at most; give it a lower limit", limit)
	}
	if r.held <= r.admitted {
		return nil
	}
	n, r.admitted = r.held-r.admitted, r.held
	return r.t.admit.Ask(n)
}

// prune sorts the keys and drops those beyond the limit.
func (r *ranking) prune() {
	slices.SortFunc(r.keys, func(a, b ranked) int {
		order := cmp.Or(cmp.Compare(a.number, b.number), bytes.Compare(a.value, b.value))
		if r.reverse {
			order = -order
		}
		return cmp.Or(order, strings.Compare(a.key, b.key))
	})
	kept := min(r.limit, len(r.keys))
	for _, k := range r.keys[kept:] {
		r.held -= k.memory
	}
	r.keys = slices.Delete(r.keys, kept, len(r.keys))
}
