package fsm

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/fsm/results"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

// modelKeys includes prefixes of other keys, keys at the bounds of ranges, and adjacent keys.
var modelKeys = []string{"a", "a\x00", "a/1", "a/2", "b/", "b/1", "b0", "\xff", "\xff\xff", "c", "d/x", "d/y/z", "d/y//w/v", "d/" + strings.Repeat("l", kv.MaxDirectoryBytes) + "/v"}

var modelDirectories = []string{"", "a/", "b/", "d/", "d/y/", "d/y//", "d/y//w/"}

// model is a simple implementation of the state machine, with which its state and results are compared.
type model struct {
	rev       kv.Revision
	clock     uint64
	keys      map[string]kv.Item
	past      map[kv.Revision]map[string]kv.Item
	once      map[string]modelOutcome
	sequences map[string]*modelSequence
	pins      []kv.Pin
	oldest    kv.Revision
	floor     kv.Revision                   // of the last compactOnce
	floored   bool                          // there was one
	leases    map[kv.LeaseID]codec.Position // of the last grant or renewal
	quotas    map[string]kv.Quota
	// policies has the names of the policies, and tokens the policy of each token.
	policies map[string]bool
	tokens   map[string]string

	window bool   // there is an undo window
	author string // of the current command
	made   map[kv.Revision]kv.Attribution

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
		rev: mvcc.FirstRevision, oldest: mvcc.FirstRevision, clock: 1_000_000, keys: map[string]kv.Item{},
		past: map[kv.Revision]map[string]kv.Item{mvcc.FirstRevision: {}}, once: map[string]modelOutcome{}, quotas: map[string]kv.Quota{}, policies: map[string]bool{}, tokens: map[string]string{},
		leases: map[kv.LeaseID]codec.Position{}, sequences: map[string]*modelSequence{}, made: map[kv.Revision]kv.Attribution{},
	}
}

// do applies a command that may have an idempotency key. The errors that it returns have only a code.
func (o *model) do(once kv.Idempotency, decide func() Result) Result {
	if once.Key == "" {
		return decide()
	}
	if k, ok := request.ParseNumberedKey(once.Key); ok {
		return o.doNumbered(k, once.Request, decide)
	}
	if was, ok := o.once[once.Key]; ok && was.decided+results.Keep > o.clock {
		if was.request != once.Request {
			return Result{Txn: kv.TxnResult{Revision: o.rev}, Err: &kv.Error{Code: kv.CodeConflict}}
		}
		return replayOf(was.res)
	}
	res := decide()
	if !gaveNoJob(res) {
		o.once[once.Key] = modelOutcome{once.Request, o.clock, res}
	}
	return res
}

type modelSequence struct {
	floor    uint32
	ends     uint64
	outcomes map[uint32]modelOutcome
}

func (o *model) doNumbered(k request.NumberedKey, request [32]byte, decide func() Result) Result {
	q := o.sequences[k.Sequence]
	if q == nil || q.ends <= o.clock {
		q = &modelSequence{outcomes: map[uint32]modelOutcome{}}
		o.sequences[k.Sequence] = q
	}
	was, known := q.outcomes[k.Number]
	switch {
	case k.Number < q.floor:
		return o.reject(forgotten)
	case !known:
		res := decide()
		q.floor, q.ends = max(q.floor, k.Floor), o.clock-o.clock%10_000+10_000+results.Keep
		q.outcomes[k.Number] = modelOutcome{request, o.clock, res}
		return res
	case was.request != request:
		return o.reject(kv.ErrConflict)
	case was.decided+results.Keep <= o.clock && len(command.EncodeResult(&was.res)) > 255:
		return o.reject(forgotten)
	}
	return replayOf(was.res)
}

// replayOf returns a stored result. Its items lack PutVersion, which no client sees.
func replayOf(res Result) Result {
	res.Txn = storedForm(res.Txn)
	res.Txn.Replayed = true
	return res
}

func storedForm(res kv.TxnResult) kv.TxnResult {
	stored := func(it *kv.Item) *kv.Item {
		if it != nil {
			it = new(*it)
			it.PutVersion = 0
		}
		return it
	}
	res.Ops = slices.Clone(res.Ops)
	for i := range res.Ops {
		op := &res.Ops[i]
		op.Item, op.Previous = stored(op.Item), stored(op.Previous)
		op.Items = slices.Clone(op.Items)
		for j := range op.Items {
			op.Items[j].PutVersion = 0
		}
		if op.Txn != nil {
			op.Txn = new(storedForm(*op.Txn))
		}
	}
	return res
}

func (o *model) done() Result { return Result{Txn: kv.TxnResult{Succeeded: true, Revision: o.rev}} }

func (o *model) reject(e *kv.Error) Result { return Result{Txn: kv.TxnResult{Revision: o.rev}, Err: e} }

func (o *model) txn(tx kv.Txn) Result { return o.do(tx.Once, func() Result { return o.decide(tx) }) }

// holds evaluates a condition on the committed keys. If it fails, it returns the mod revision of the first key at fault.
func (o *model) holds(c kv.Cond) (bool, kv.Revision, *kv.Error) {
	keys := []string{c.Key} // with a range, the empty key stands for an absent one
	if c.Range != nil && len(within(o.keys, *c.Range, false)) > 0 {
		keys = within(o.keys, *c.Range, false)
	}
	for _, key := range keys {
		it, exists := o.keys[key]
		n, err := modelInteger(it)
		if c.Target == kv.CondInteger && err != nil {
			return false, 0, err
		}
		order := map[kv.CondTarget]int{
			kv.CondModRevision: cmp.Compare(uint64(it.ModRevision), c.Number), kv.CondCreateRevision: cmp.Compare(uint64(it.CreateRevision), c.Number),
			kv.CondVersion: cmp.Compare(it.Version, c.Number), kv.CondExists: cmp.Compare(min(it.Version, 1), c.Number),
			kv.CondLease: cmp.Compare(int64(it.Lease), int64(c.Number)), kv.CondValue: bytes.Compare(it.Value, c.Value),
			kv.CondInteger: cmp.Compare(n, int64(c.Number)),
		}[c.Target]
		accepted := []string{kv.CmpEqual: "=", kv.CmpNotEqual: "<>", kv.CmpLess: "<", kv.CmpGreater: ">", kv.CmpLessEqual: "<=", kv.CmpGreaterEqual: ">="}[c.Op]
		if !strings.ContainsRune(accepted, rune("<=>"[order+1])) || c.Target == kv.CondValue && !exists {
			return false, it.ModRevision, nil
		}
	}
	return true, 0, nil
}

// modelInteger returns the number in an item. That of an absent key is 0.
func modelInteger(it kv.Item) (int64, *kv.Error) {
	n, err := strconv.ParseInt(string(it.Value), 10, 64)
	if it.Version > 0 && (err != nil || len(it.Value) > 20) {
		return 0, kv.ErrConflict
	}
	return n, nil
}

// choose evaluates the conditions of tx. An error in those of a nested transaction precedes all operations too.
func (o *model) choose(tx *kv.Txn) (res kv.TxnResult, err *kv.Error) {
	res.Succeeded = true
	for i := 0; res.Succeeded && i < len(tx.If); i++ {
		res.Succeeded, res.FailedRevision, err = o.holds(tx.If[i])
	}
	for _, op := range tx.Branch(res.Succeeded) {
		if op.Txn != nil && err == nil {
			_, err = o.choose(op.Txn)
		}
	}
	return res, err
}

func (w *modelWork) txn(tx *kv.Txn) (res kv.TxnResult, err *kv.Error) {
	res, err = w.o.choose(tx)
	if err != nil {
		return res, err
	}
	for _, op := range tx.Branch(res.Succeeded) {
		r, err := w.op(&op)
		if err != nil {
			return res, err
		}
		res.Ops = append(res.Ops, r)
	}
	return res, nil
}

func (o *model) work() *modelWork {
	return &modelWork{o: o, next: maps.Clone(o.keys), touched: map[string]bool{}}
}

func (o *model) decide(tx kv.Txn) Result {
	w := o.work()
	res, err := w.txn(&tx)
	if err != nil {
		return o.reject(err)
	}
	for dir, q := range o.quotas {
		if command.IsTake(&tx) {
			break
		}
		before, after := usageOf(o.keys, dir), usageOf(w.next, dir)
		if q.Keys > 0 && after.Keys > max(q.Keys, before.Keys) || q.Bytes > 0 && after.Bytes > max(q.Bytes, before.Bytes) {
			return o.reject(kv.ErrQuotaExceeded)
		}
	}
	o.commit(w, kv.CauseRequest)
	res.Revision = o.rev
	// If there is no next revision, the results name the last one.
	for r := range res.Results {
		r.ModRevision = min(r.ModRevision, o.rev)
	}
	for it := range res.Items {
		it.ModRevision, it.CreateRevision = min(it.ModRevision, o.rev), min(it.CreateRevision, o.rev)
	}
	return Result{Txn: res}
}

// endLease removes a lease and its keys.
func (o *model) endLease(id kv.LeaseID) {
	w := o.work()
	for key, it := range o.keys {
		if it.Lease == id {
			delete(w.next, key)
			w.touched[key] = true
		}
	}
	o.commit(w, kv.CauseLeaseEnd)
	delete(o.leases, id)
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

// sign notes who has made the newest revision.
func (o *model) sign(cause kv.Cause) {
	o.made[o.rev] = kv.Attribution{Time: codec.TimeOf(o.clock), Author: o.author, Cause: cause}
}

func (o *model) commit(w *modelWork, cause kv.Cause) {
	for k := range w.touched {
		_, before := o.keys[k]
		if _, after := w.next[k]; before || after {
			o.rev++
			o.keys = w.next
			o.past[o.rev] = w.next
			o.sign(cause)
			return
		}
	}
}

// expire deletes the expired keys, oldest first.
func (o *model) expire(limit int) int {
	var due []kv.Item
	for _, it := range o.keys {
		if !it.ExpiresAt.IsZero() && codec.Millis(it.ExpiresAt) < o.clock {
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
	w := o.work()
	for _, it := range due {
		delete(w.next, it.Key)
		w.touched[it.Key] = true
	}
	o.commit(w, kv.CauseExpiry)
	return len(due)
}

func (o *model) advance(ms uint64) {
	o.clock += ms
	o.pins = slices.DeleteFunc(o.pins, func(p kv.Pin) bool { return codec.Millis(p.ExpiresAt) < o.clock })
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
	o.keys, o.leases = map[string]kv.Item{}, map[kv.LeaseID]codec.Position{}
	for k, it := range r.keys {
		it.CreateRevision, it.ModRevision = o.rev, o.rev
		o.keys[k] = it
	}
	o.past[o.rev], o.oldest, o.pins = o.keys, o.rev, nil
	o.sign(kv.CauseRestore)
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

var errModelFuture = &kv.Error{Code: kv.CodeInvalidArgument, Reason: kv.ReasonFutureRevision}

func (o *model) compactOnce(rev kv.Revision) Result {
	switch {
	case o.floored && rev <= o.floor:
		return o.reject(kv.ErrCompacted)
	case rev > o.rev:
		return o.reject(errModelFuture)
	}
	if o.floor, o.floored = rev, true; o.window {
		res := o.compact(o.oldest)
		res.Compaction.To = max(rev, o.oldest)
		return res
	}
	return o.compact(rev)
}

// modelWork is the state of the current transaction.
type modelWork struct {
	o       *model
	next    map[string]kv.Item
	touched map[string]bool
	jobs    int64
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
	it.PutVersion = 0
	if it.Version > 1 && strings.Contains(key, "/_jobs/") {
		it.PutVersion = it.Version
	}
	w.next[key] = it
	w.touched[key] = true
	return it.ModRevision
}

func within(items map[string]kv.Item, r kv.Range, reverse bool) []string {
	var keys []string
	for k := range items {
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
		return codec.TimeOf(max(codec.Millis(op.ExpiresAt), w.o.clock+1))
	case op.TTL == 0:
		return time.Time{}
	}
	return codec.TimeOf(w.o.clock + uint64(op.TTL/time.Millisecond))
}

func (w *modelWork) read(op *kv.Op) (kv.OpResult, *kv.Error) {
	r, q, data := kv.OpResult{Kind: op.Kind}, cmp.Or(op.Query, &kv.Query{}), w.next
	switch {
	case q.Revision > w.o.rev:
		return r, errModelFuture
	case q.Revision >= max(w.o.oldest, w.o.floor):
		data = w.o.past[q.Revision]
	case q.Revision != 0:
		return r, kv.ErrCompacted
	}
	for _, k := range within(data, op.Range, false) {
		if q.Count || q.CountOnly {
			r.Count++
		}
		if it := data[k]; !q.CountOnly && q.Admits(it.CreateRevision, it.ModRevision) {
			r.Items = append(r.Items, it)
		}
	}
	slices.SortStableFunc(r.Items, func(a, b kv.Item) int {
		if op.Reverse {
			a, b = b, a
		}
		return []int{
			kv.SortKey: cmp.Compare(a.Key, b.Key), kv.SortVersion: cmp.Compare(a.Version, b.Version), kv.SortValue: bytes.Compare(a.Value, b.Value),
			kv.SortCreateRevision: cmp.Compare(a.CreateRevision, b.CreateRevision), kv.SortModRevision: cmp.Compare(a.ModRevision, b.ModRevision),
		}[q.SortBy]
	})
	if r.More = op.Limit > 0 && len(r.Items) > op.Limit; r.More {
		r.Items = r.Items[:op.Limit]
	}
	for i := 0; op.KeysOnly && i < len(r.Items); i++ {
		r.Items[i].Value = nil
	}
	return r, nil
}

func (w *modelWork) op(op *kv.Op) (kv.OpResult, *kv.Error) {
	r := kv.OpResult{Kind: op.Kind}
	old, exists := w.next[op.Key]
	if exists && op.Kind == kv.OpGet {
		r.Item = &old
	}
	if exists && op.Previous && !command.IsRange(op.Kind) {
		r.Previous = &old
	}
	switch op.Kind {
	case kv.OpPut:
		if _, granted := w.o.leases[op.Lease]; op.Lease != 0 && !granted {
			return r, kv.NoLease(op.Lease)
		}
		if !exists && (op.KeepValue || op.KeepLease) {
			return r, kv.ErrNotFound
		}
		it := kv.Item{Value: append([]byte{}, op.Value...), ContentType: op.ContentType, ExpiresAt: w.expiry(op), Lease: op.Lease}
		if op.KeepValue {
			it.Value, it.ContentType = old.Value, old.ContentType
		}
		if op.KeepLease {
			it.Lease = old.Lease
		}
		r.Created = w.creates(op.Key)
		w.set(op.Key, it)
	case kv.OpTxn:
		res, err := w.txn(op.Txn)
		r.Txn = &kv.TxnResult{Succeeded: res.Succeeded, Ops: res.Ops}
		return r, err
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
			it.ContentType, it.ExpiresAt, it.Lease = old.ContentType, old.ExpiresAt, old.Lease
		}
		w.set(op.Key, it)
	case kv.OpIncr:
		n, err := modelInteger(old)
		if err != nil {
			return r, err
		}
		r.Created, r.Number = w.creates(op.Key), n+op.By
		c := cmp.Or(op.Counter, &kv.Counter{})
		if r.Number < *cmp.Or(c.Min, &r.Number) || r.Number > *cmp.Or(c.Max, &r.Number) {
			return r, &kv.Error{Code: kv.CodeConflict, Reason: kv.ReasonOutOfBounds}
		}
		if !exists {
			old.ExpiresAt = w.expiry(&kv.Op{TTL: c.TTL})
		}
		w.set(op.Key, kv.Item{Value: strconv.AppendInt(nil, r.Number, 10), ContentType: old.ContentType, ExpiresAt: old.ExpiresAt, Lease: old.Lease})
	case kv.OpTouch:
		if !exists {
			return r, kv.ErrNotFound
		}
		if old.Lease != 0 {
			return r, kv.ErrConflict
		}
		w.set(op.Key, kv.Item{Value: old.Value, ContentType: old.ContentType, ExpiresAt: w.expiry(op)})
	case kv.OpEnqueue:
		return w.enqueue(op)
	case kv.OpTake:
		return w.take(op)
	case kv.OpRange:
		return w.read(op)
	case kv.OpDeleteRange:
		keys := within(w.next, op.Range, false)
		for i, k := range keys {
			if op.Limit > 0 && i >= op.Limit {
				r.More = true
				delay := strings.Replace(k, "/_jobs/", "/_idle/", 1)
				if op.Previous || !slices.Contains(keys[:op.Limit], delay) {
					continue
				}
			}
			if op.Previous {
				r.Items = append(r.Items, w.next[k])
			}
			delete(w.next, k)
			w.touched[k] = true
			r.Deleted++
		}
	}
	if it, ok := w.next[op.Key]; ok && !command.IsRange(op.Kind) && op.Kind != kv.OpGet {
		r.ModRevision = it.ModRevision
	}
	return r, nil
}

// forgotten is the error of a numbered write whose result is gone.
var forgotten = &kv.Error{Code: kv.CodeOutcomeUnknown, Reason: kv.ReasonForgotten}
