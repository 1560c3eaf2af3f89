package fsm

import (
	"bytes"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/settkv/sett/kv"
)

// modelKeys includes prefixes of other keys, keys at the bounds of ranges, and adjacent keys.
var modelKeys = []string{"a", "a\x00", "a/1", "a/2", "b/", "b/1", "b0", "\xff", "\xff\xff", "c", "d/x", "d/y/z", "d/y//w/v", "d/" + strings.Repeat("l", kv.MaxDirectoryBytes) + "/v"}

var modelDirectories = []string{"", "a/", "b/", "d/", "d/y/", "d/y//"}

// model is a simple implementation of the state machine, with which its state and results are compared.
type model struct {
	rev    kv.Revision
	clock  uint64
	keys   map[string]kv.Item
	past   map[kv.Revision]map[string]kv.Item
	once   map[string]modelOutcome
	pins   []kv.Pin
	oldest kv.Revision
	quotas map[string]kv.Quota
	// policies has the names of the policies, and tokens the policy of each token.
	policies map[string]bool
	tokens   map[string]string

	restore  *modelRestore // in progress
	restored *modelRestore // the last complete one
}

type modelRestore struct {
	id, next, touched uint64
	keys              map[string]kv.Item
	sum               [32]byte
	res               kv.Restored
}

type modelOutcome struct {
	request [32]byte
	decided uint64
	res     Result
}

func newModel() *model {
	return &model{
		rev: firstRevision, oldest: firstRevision, clock: 1_000_000, keys: map[string]kv.Item{},
		past: map[kv.Revision]map[string]kv.Item{firstRevision: {}}, once: map[string]modelOutcome{}, quotas: map[string]kv.Quota{}, policies: map[string]bool{}, tokens: map[string]string{},
	}
}

// do applies a command that may have an idempotency key. The errors that it returns have only a code.
func (o *model) do(once kv.Idempotency, decide func() Result) Result {
	if once.Key == "" {
		return decide()
	}
	if was, ok := o.once[once.Key]; ok && was.decided+onceKeep > o.clock {
		if was.request != once.Request {
			return Result{Txn: kv.TxnResult{Revision: o.rev}, Err: &kv.Error{Code: kv.CodeConflict}}
		}
		was.res.Txn.Replayed = true
		return was.res
	}
	res := decide()
	o.once[once.Key] = modelOutcome{once.Request, o.clock, res}
	return res
}

func (o *model) txn(tx kv.Txn) Result {
	return o.do(tx.Once, func() Result {
		res, code := o.decide(tx)
		if code != "" {
			return Result{Txn: res, Err: &kv.Error{Code: code}}
		}
		return Result{Txn: res}
	})
}

func (o *model) decide(tx kv.Txn) (kv.TxnResult, kv.Code) {
	res := kv.TxnResult{Succeeded: true}
	for _, c := range tx.If {
		it, exists := o.keys[c.Key]
		var ok bool
		switch c.Target {
		case kv.CondModRevision:
			ok = compare(uint64(it.ModRevision), c.Op, c.Number)
		case kv.CondExists:
			ok = exists == (c.Number == 1)
		case kv.CondValue:
			ok = exists && bytes.Equal(it.Value, c.Value)
		}
		if !ok {
			res.Succeeded, res.FailedRevision = false, it.ModRevision
			break
		}
	}
	ops := tx.Then
	if !res.Succeeded {
		ops = tx.Else
	}
	w := &modelWork{o: o, next: maps.Clone(o.keys), touched: map[string]bool{}}
	for i := range ops {
		r, code := w.op(&ops[i])
		if code != "" {
			return kv.TxnResult{Revision: o.rev}, code
		}
		res.Ops = append(res.Ops, r)
	}
	for dir, q := range o.quotas {
		before, after := usageOf(o.keys, dir), usageOf(w.next, dir)
		if q.Keys > 0 && after.Keys > max(q.Keys, before.Keys) || q.Bytes > 0 && after.Bytes > max(q.Bytes, before.Bytes) {
			return kv.TxnResult{Revision: o.rev}, kv.CodeQuotaExceeded
		}
	}
	next := o.rev + 1
	o.commit(w)
	res.Revision = o.rev
	if o.rev < next {
		// There is no next revision, so the results name the last one.
		past := func(revs ...*kv.Revision) {
			for _, r := range revs {
				*r = min(*r, o.rev)
			}
		}
		for i := range res.Ops {
			r := &res.Ops[i]
			past(&r.ModRevision)
			for _, it := range []*kv.Item{r.Item, r.Previous} {
				if it != nil {
					past(&it.ModRevision, &it.CreateRevision)
				}
			}
			for j := range r.Items {
				past(&r.Items[j].ModRevision, &r.Items[j].CreateRevision)
			}
		}
	}
	return res, ""
}

func usageOf(keys map[string]kv.Item, dir string) kv.Usage {
	u := kv.Usage{Directory: dir}
	for k, it := range keys {
		if strings.HasPrefix(k, dir) {
			u.Keys++
			u.Bytes += uint64(len(k) + len(it.Value))
		}
	}
	return u
}

func (o *model) commit(w *modelWork) {
	for k := range w.touched {
		_, before := o.keys[k]
		if _, after := w.next[k]; before || after {
			o.rev++
			o.keys = w.next
			o.past[o.rev] = w.next
			return
		}
	}
}

// expire deletes the expired keys, oldest first.
func (o *model) expire(limit int) int {
	var due []kv.Item
	for _, it := range o.keys {
		if !it.ExpiresAt.IsZero() && millis(it.ExpiresAt) < o.clock {
			due = append(due, it)
		}
	}
	slices.SortFunc(due, func(a, b kv.Item) int {
		if c := a.ExpiresAt.Compare(b.ExpiresAt); c != 0 {
			return c
		}
		return strings.Compare(a.Key, b.Key)
	})
	due = due[:min(limit, len(due))]
	w := &modelWork{o: o, next: maps.Clone(o.keys), touched: map[string]bool{}}
	for _, it := range due {
		delete(w.next, it.Key)
		w.touched[it.Key] = true
	}
	o.commit(w)
	return len(due)
}

func (o *model) advance(ms uint64) {
	o.clock += ms
	o.pins = slices.DeleteFunc(o.pins, func(p kv.Pin) bool { return millis(p.ExpiresAt) < o.clock })
	if o.restore != nil && o.restore.touched+restoreIdle < o.clock {
		o.restore = nil
	}
}

// switchTo replaces the keys by those of the restore in progress.
func (o *model) switchTo(rev kv.Revision, sum [32]byte) kv.Restored {
	r := o.restore
	o.restore = nil
	if last := o.restored; last != nil && last.sum == sum && last.res.Revision == o.rev {
		r.sum, r.res = sum, last.res
		r.res.Repeated = true
		o.restored = r
		return r.res
	}
	if o.rev++; rev >= o.rev {
		o.rev = rev + lostRevisions
	}
	o.keys = map[string]kv.Item{}
	for k, it := range r.keys {
		it.CreateRevision, it.ModRevision = o.rev, o.rev
		o.keys[k] = it
	}
	o.past[o.rev], o.oldest, o.pins = o.keys, o.rev, nil
	r.sum, r.res = sum, kv.Restored{Revision: o.rev, Keys: uint64(len(r.keys)), SHA256: sum}
	o.restored = r
	return r.res
}

func (o *model) compact(rev kv.Revision) Result {
	c := kv.Compaction{}
	for _, p := range o.pins {
		if p.Revision < rev {
			c.HeldBy = append(c.HeldBy, p.ID)
		}
	}
	for _, p := range o.pins {
		rev = min(rev, p.Revision)
	}
	o.oldest = max(o.oldest, rev)
	c.To = o.oldest
	return Result{Txn: kv.TxnResult{Succeeded: true, Revision: o.rev}, Compaction: c}
}

// modelWork is the state of the current transaction.
type modelWork struct {
	o       *model
	next    map[string]kv.Item
	touched map[string]bool
}

func (w *modelWork) creates(key string) bool {
	_, before := w.o.keys[key]
	_, now := w.next[key]
	return !before && !now
}

func (w *modelWork) set(key string, it kv.Item) kv.Revision {
	it.Key, it.CreateRevision, it.ModRevision, it.Version = key, w.o.rev+1, w.o.rev+1, 1
	if old, ok := w.o.keys[key]; ok {
		it.CreateRevision, it.Version = old.CreateRevision, old.Version+1
	}
	w.next[key] = it
	w.touched[key] = true
	return it.ModRevision
}

func (w *modelWork) within(r kv.Range, reverse bool) []string {
	var keys []string
	for k := range w.next {
		if r.Contains(k) {
			keys = append(keys, k)
		}
	}
	slices.Sort(keys)
	if reverse {
		slices.Reverse(keys)
	}
	return keys
}

func (w *modelWork) expiry(op *kv.Op) time.Time {
	switch {
	case !op.ExpiresAt.IsZero():
		return timeOf(max(millis(op.ExpiresAt), w.o.clock+1))
	case op.TTL == 0:
		return time.Time{}
	}
	return timeOf(w.o.clock + uint64(op.TTL/time.Millisecond))
}

func (w *modelWork) op(op *kv.Op) (kv.OpResult, kv.Code) {
	r := kv.OpResult{Kind: op.Kind}
	old, exists := w.next[op.Key]
	if exists && op.Kind == kv.OpGet {
		r.Item = &old
	}
	if exists && op.Previous && !isRange(op.Kind) {
		r.Previous = &old
	}
	switch op.Kind {
	case kv.OpPut:
		r.Created = w.creates(op.Key)
		w.set(op.Key, kv.Item{Value: append([]byte{}, op.Value...), ContentType: op.ContentType, ExpiresAt: w.expiry(op)})
	case kv.OpDelete:
		if exists {
			r.Deleted = 1
			delete(w.next, op.Key)
			w.touched[op.Key] = true
		}
	case kv.OpAppend:
		r.Created = w.creates(op.Key)
		it := kv.Item{Value: append(append([]byte{}, old.Value...), op.Value...), ContentType: op.ContentType}
		if exists {
			it.ContentType, it.ExpiresAt = old.ContentType, old.ExpiresAt
		}
		w.set(op.Key, it)
	case kv.OpIncr:
		if exists {
			var err error
			if r.Number, err = strconv.ParseInt(string(old.Value), 10, 64); err != nil || len(old.Value) > 20 {
				return r, kv.CodeConflict
			}
		}
		r.Created = w.creates(op.Key)
		r.Number += op.By
		w.set(op.Key, kv.Item{Value: strconv.AppendInt(nil, r.Number, 10), ContentType: old.ContentType, ExpiresAt: old.ExpiresAt})
	case kv.OpTouch:
		if !exists {
			return r, kv.CodeNotFound
		}
		w.set(op.Key, kv.Item{Value: old.Value, ContentType: old.ContentType, ExpiresAt: w.expiry(op)})
	case kv.OpRange:
		for i, k := range w.within(op.Range, op.Reverse) {
			if i == op.Limit {
				r.More = true
				break
			}
			it := w.next[k]
			if op.KeysOnly {
				it.Value = nil
			}
			r.Items = append(r.Items, it)
		}
	case kv.OpDeleteRange:
		for i, k := range w.within(op.Range, false) {
			if op.Limit > 0 && i == op.Limit {
				r.More = true
				break
			}
			delete(w.next, k)
			w.touched[k] = true
			r.Deleted++
		}
	}
	if it, ok := w.next[op.Key]; ok && !isRange(op.Kind) && op.Kind != kv.OpGet {
		r.ModRevision = it.ModRevision
	}
	return r, ""
}
