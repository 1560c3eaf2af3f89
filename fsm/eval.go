package fsm

import (
	"slices"
	"time"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

// txn evaluates one transaction on a view. Invariant (pure apply): the result depends only on the view, the clock, the
// settings and the operations.
type txn struct {
	v      *view
	rev    kv.Revision // revision of this transaction if it changes anything
	clock  uint64
	limits command.Limits
	level  uint64
	// floor is the oldest revision that a query may read, even if older history is kept; see EncodeCompactOnce.
	floor kv.Revision
	// abandoned returns an error once the client of a read has stopped waiting. It is nil in Apply.
	abandoned func() error
	// wanted reports whether a client waits for the items that are read. Without it they are counted but not loaded.
	wanted bool
	admit  request.Admit // called before each item is read; nil if the transaction is not a read

	slots       []*slot // changed slots, in the order of their first change
	lone        bool    // the chosen branch only deletes a range
	tail        tail
	visited     int
	ranges      int
	ops         int // in the chosen branches
	compared    uint64
	values      uint32 // number of values written in pieces
	written     uint64
	returned    uint64
	items       int // returned ones
	maxReturned uint64
	maxVisited  int
	maxKeyBytes uint64

	jobs  int64 // ids that were used for new jobs
	added *slot // of the last new job
}

// beginTxn prepares the evaluation of tx on v.
func beginTxn(s *mvcc.State, v *view, tx *kv.Txn, settings *kv.ClusterSettings) *txn {
	l := command.LimitsOf(settings)
	return &txn{
		v: v, rev: s.Rev + 1, clock: s.Clock, level: s.Level,
		limits: l, maxReturned: l.Returned(!tx.ReadOnly()), maxVisited: l.Held, maxKeyBytes: settings.MaxKeyBytes,
	}
}

// undo reverts all changes of the transaction.
func (t *txn) undo() {
	for _, s := range t.slots {
		t.drop(s.next, s.cur)
		s.next, s.touched, s.expired = s.cur, false, false
	}
	t.slots, t.tail = nil, tail{}
}

// drop frees the pieces that this transaction created for old and that next does not share. next may be nil. Nothing
// reads those pieces, because history keeps only the last record of each revision.
func (t *txn) drop(old, next *mvcc.Record) {
	if t.values == 0 || old == nil {
		return
	}
	ended, _ := old.Ended(next)
	for p := range mvcc.PiecesIn(ended) {
		if p.Rev == t.rev {
			delete(t.v.image.Fresh, p)
		}
	}
}

// visit counts n keys against the transaction's limit. A read has no such limit, because it blocks no write. It ends
// when its client stops waiting.
func (t *txn) visit(n int) error {
	if t.abandoned != nil {
		return t.abandoned()
	}
	if t.visited += n; t.visited > t.maxVisited {
		return t.limits.ErrTooMany(t.maxVisited)
	}
	return nil
}

func (t *txn) write(n int) error {
	t.written += uint64(n)
	if limit := t.limits.Scaled(command.MaxWrittenBytes); t.written > limit {
		return kv.NotApplied(kv.CodeTooLarge, "a transaction may write %d bytes at most; split it", limit)
	}
	return nil
}

// countReturned counts a returned key and value bytes of its value. It fails if the transaction returns too much.
func (t *txn) countReturned(key string, r *mvcc.Record, value uint64) error {
	n := uint64(len(key)+len(r.ContentType)) + value
	limit := uint64(command.MaxReturnedKeys)
	if t.abandoned != nil { // the result of a write must fit a message between nodes
		limit = t.limits.Scaled(limit)
	}
	if t.items++; uint64(t.items) > limit {
		return kv.NotApplied(kv.CodeTooLarge, "a transaction may return %d keys at most; ask for less at once", limit)
	}
	if t.returned += n; t.returned > t.maxReturned {
		return kv.NotApplied(kv.CodeTooLarge, "this transaction may return %d bytes at most; ask for less at once", t.maxReturned)
	}
	return t.admit.Ask(int(n))
}

func (t *txn) at(key string) (*slot, error) {
	if err := t.visit(1); err != nil {
		return nil, err
	}
	return t.v.slot(key)
}

// run evaluates tx. A *kv.Error with the outcome not-applied is a decision of the state machine. Any other error is a
// failure of the data store.
func (t *txn) run(tx *kv.Txn) (res kv.TxnResult, err error) {
	if res.FailedRevision, err = t.choose(tx, &res); err == nil {
		ops := tx.Branch(res.Succeeded)
		t.lone, t.maxVisited = command.IsLoneDelete(ops), t.limits.Visits(ops)
		err = t.execute(tx, &res)
	}
	return res, err
}

// choose decides the branch of tx and of the transactions that are nested in it, and notes them in res. It changes no
// key, so all conditions see the same state. failed is the mod revision of the key whose condition has failed.
func (t *txn) choose(tx *kv.Txn, res *kv.TxnResult) (failed kv.Revision, err error) {
	res.Succeeded = true
	for i := 0; i < len(tx.If) && res.Succeeded; i++ {
		if res.Succeeded, failed, err = t.holds(&tx.If[i]); err != nil {
			return 0, err
		}
	}
	ops := tx.Branch(res.Succeeded)
	t.ops += len(ops)
	if len(ops) > 0 {
		res.Ops = make([]kv.OpResult, len(ops))
	}
	for i := 0; i < len(ops) && err == nil; i++ {
		if ops[i].Txn != nil {
			res.Ops[i] = kv.OpResult{Kind: kv.OpTxn, Txn: &kv.TxnResult{}}
			if err = t.visit(1); err == nil {
				_, err = t.choose(ops[i].Txn, res.Ops[i].Txn)
			}
		}
	}
	return failed, err
}

// execute runs the branches that choose has noted in res.
func (t *txn) execute(tx *kv.Txn, res *kv.TxnResult) (err error) {
	ops := tx.Branch(res.Succeeded)
	for i := 0; i < len(ops) && err == nil; i++ {
		if op := &ops[i]; op.Txn != nil {
			err = t.execute(op.Txn, res.Ops[i].Txn)
		} else {
			res.Ops[i], err = t.op(op)
		}
	}
	return err
}

func (t *txn) op(op *kv.Op) (kv.OpResult, error) {
	res := kv.OpResult{Kind: op.Kind}
	switch op.Kind {
	case kv.OpRange:
		return t.readRange(op)
	case kv.OpDeleteRange:
		return t.deleteRange(op)
	case kv.OpEnqueue:
		return t.enqueue(op)
	}
	s, err := t.at(op.Key)
	if err != nil {
		return res, err
	}
	if op.Previous || op.Kind == kv.OpGet {
		it, err := t.item(op.Key, s.next)
		if err != nil {
			return res, err
		}
		if op.Kind == kv.OpGet {
			res.Item = it
			return res, nil
		}
		res.Previous = it
	}
	switch op.Kind {
	case kv.OpPut:
		res.Created = t.creates(s)
		err = t.putValue(op, s)
	case kv.OpDelete:
		if s.next != nil {
			res.Deleted = 1
			err = t.remove(s)
		}
	case kv.OpIncr:
		res.Created = t.creates(s)
		res.Number, err = t.incr(op, s)
	case kv.OpAppend:
		res.Created = t.creates(s)
		err = t.appendValue(op, s)
	case kv.OpTouch:
		if s.next == nil {
			return res, kv.NotApplied(kv.CodeNotFound, "touch: there is no such key")
		}
		if s.next.Lease != 0 {
			return res, kv.NotApplied(kv.CodeConflict, "touch: the key has a lease, so it can't have a ttl; renew the lease, or put the key without it")
		}
		r := *s.next
		r.Expires = t.expiry(op)
		err = t.change(s, &r)
	}
	if s.next != nil {
		res.ModRevision = s.next.Mod
	}
	return res, err
}

// item returns the record as an item of the result. It returns nil if the key is absent or no client waits for it.
func (t *txn) item(key string, r *mvcc.Record) (*kv.Item, error) {
	if r == nil {
		return nil, nil
	}
	// Count the value before reading it, so that the limit bounds work and memory.
	if err := t.countReturned(key, r, r.Size); err != nil || !t.wanted {
		return nil, err
	}
	return t.v.image.Item(key, r)
}

// creates reports whether a change of s creates the key. A key that existed before the transaction is never created,
// even if the transaction has deleted it.
func (*txn) creates(s *slot) bool { return s.cur == nil && s.next == nil }

// expiry returns the cluster time at which the key that op writes expires, 0 for never. A time in the past becomes the
// next millisecond.
func (t *txn) expiry(op *kv.Op) uint64 {
	switch {
	case !op.ExpiresAt.IsZero():
		return max(codec.Millis(op.ExpiresAt), t.clock+1)
	case op.TTL <= 0:
		return 0
	}
	return t.clock + uint64(op.TTL/time.Millisecond)
}

func (t *txn) putValue(op *kv.Op, s *slot) error {
	lease := op.Lease
	if lease != 0 {
		if _, err := t.v.ownLease(lease); err != nil {
			return err
		}
	}
	if s.next == nil && (op.KeepValue || op.KeepLease) {
		return kv.NotApplied(kv.CodeNotFound, "put: there is no such key, so it has no value and no lease to keep")
	}
	if op.KeepLease {
		lease = s.next.Lease
	}
	if !op.KeepValue {
		return t.set(s, mvcc.Record{ContentType: op.ContentType, Expires: t.expiry(op), Lease: lease, Value: op.Value}, t.v.prepared.hashesOf(op))
	}
	r := *s.next
	r.Expires, r.Lease = t.expiry(op), lease
	return t.change(s, &r)
}

func (t *txn) appendValue(op *kv.Op, s *slot) error {
	r := mvcc.Record{ContentType: op.ContentType, Value: op.Value}
	if s.next != nil {
		// Check the size before reading the old value, so that the limit bounds the work.
		if size := s.next.Size + uint64(len(op.Value)); size > t.limits.Value {
			return t.tooBig(size)
		}
		r.ContentType, r.Expires, r.Lease = s.next.ContentType, s.next.Expires, s.next.Lease
		if s.next.InPieces() {
			r.Value = nil
			return t.extend(s, r, op.Value)
		}
		r.Value = append(slices.Clone(s.next.Value), op.Value...)
	}
	return t.set(s, r, nil)
}

// extend appends more to the key's value, which lies in pieces, and makes r the key's record. r shares the complete
// pieces of the old record.
func (t *txn) extend(s *slot, r mvcc.Record, more []byte) error {
	whole := s.next.Complete()
	r.Runs, r.Size, r.Chain = whole.Runs, whole.Size, whole.Chain
	if s.next.Size > whole.Size {
		b, err := t.v.image.Piece(s.next.LastPiece())
		if err != nil {
			return err
		}
		more = slices.Concat(b, more)
	}
	if err := t.write(len(more)); err != nil {
		return err
	}
	t.store(&r, more, nil)
	return t.change(s, &r)
}

// store adds data to r in new pieces, after its complete ones. h has the hashes of the resulting value, or is nil.
func (t *txn) store(r *mvcc.Record, data []byte, h *mvcc.Hashes) {
	t.values++
	t.v.image.Fresh.Store(r, data, h, t.rev, t.values)
}

func (t *txn) tooBig(size uint64) error {
	return kv.NotApplied(kv.CodeTooLarge, "the value would take %d bytes, more than max-value-bytes (%d)", size, t.limits.Value)
}

// set makes r the key's record. r.Value holds the whole value; set moves a long one to pieces. h has its hashes, or is nil.
func (t *txn) set(s *slot, r mvcc.Record, h *mvcc.Hashes) error {
	r.Size = uint64(len(r.Value))
	if r.Size > t.limits.Value {
		return t.tooBig(r.Size)
	}
	if err := t.write(len(r.Value)); err != nil {
		return err
	}
	if r.InPieces() {
		data := r.Value
		r.Value, r.Size = nil, 0
		t.store(&r, data, h)
	} else if r.Value == nil {
		r.Value = []byte{}
	}
	return t.change(s, &r)
}

// change makes r the key's record and sets its revisions and version. Several changes of a key in one transaction count
// as one.
func (t *txn) change(s *slot, r *mvcc.Record) error {
	r.Mod, r.Create, r.Version = t.rev, t.rev, 1
	if s.cur != nil {
		r.Create, r.Version = s.cur.Create, s.cur.Version+1
	}
	r.PutVersion = t.putVersion(s)
	return t.put(s, r)
}

func (t *txn) remove(s *slot) error { return t.put(s, nil) }

func (t *txn) put(s *slot, r *mvcc.Record) error {
	t.drop(s.next, r)
	s.next = r
	if !s.touched {
		s.touched = true
		t.slots = append(t.slots, s)
		t.v.order(s)
	}
	return t.write(len(s.key))
}

// settled returns the slots that the transaction has really changed. It leaves out a key that the transaction both
// created and deleted.
func (t *txn) settled() []*slot {
	t.slots = slices.DeleteFunc(t.slots, func(s *slot) bool {
		s.touched = s.cur != nil || s.next != nil
		return !s.touched
	})
	return t.slots
}

// capRevisions lowers the revisions in r to decided, for a transaction that in the end changed nothing. Such a
// transaction gets no revision, so its results would otherwise show the revision of the next one.
func (t *txn) capRevisions(r *kv.TxnResult, decided kv.Revision) {
	for o := range r.Results {
		o.ModRevision = min(o.ModRevision, decided)
	}
	for it := range r.Items {
		it.ModRevision, it.CreateRevision = min(it.ModRevision, decided), min(it.CreateRevision, decided)
	}
}
