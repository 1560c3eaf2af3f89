package fsm

import (
	"fmt"
	"math"
	"time"

	"github.com/settkv/sett/kv"
)

// resultVersion is the version of the format of results.
const resultVersion = 2

// Result is the state machine's response to one command. If Err is set, the command was rejected and changed nothing.
type Result struct {
	Txn kv.TxnResult
	Err *kv.Error
	// Pin, Compaction, Settings and Restored are the results of the commands with those names.
	Pin        kv.Pin
	Compaction kv.Compaction
	Settings   kv.ClusterSettings
	Restored   kv.Restored
	// Took is how long this node spent on the delivery that contained the command. It is informative and not part of
	// the state.
	Took time.Duration

	returned uint64 // size of the returned values, counted even if they were not loaded
}

func rejected(code kv.Code, format string, args ...any) Result {
	return Result{Err: kv.NotApplied(code, format, args...)}
}

// The flags of a result.
const (
	resultFailed = 1 << iota
	resultSucceeded
	resultReplayed // set only in a result that is sent to another node
	resultPin
	resultCompaction
	resultSettings
	resultRestored
	resultReason // the error has a reason; needs the second feature level
	resultFlags  = 1<<iota - 1
)

// The flags of an operation's result.
const (
	opCreated = 1 << iota
	opMore
	opHasItem
	opHasPrevious
	opHasCount // this flag and the next need the second feature level
	opHasTxn
	opResultFlags = 1<<iota - 1
)

// The flags of an item.
const (
	itemHasValue = 1 << iota
	itemHasLease // needs the second feature level
	itemFlags    = 1<<iota - 1
)

const (
	msgTooManyKeys       = "a transaction may visit 100000 keys at most; split it, or name smaller ranges"
	msgLastAdministrator = "no token without an expiry would have the permission auth any more; grant it to another token first"
)

// storedMessages pairs messages with their text in encoded results. That text is part of the format: its size counts towards
// the limit of stored results, so nodes with different texts could reject different writes. To reword an error of a command,
// add a row.
var storedMessages = [...]struct{ shown, stored string }{
	{msgTooManyKeys, "a transaction may visit 100000 keys at most; split it, or name smaller ranges (a delete of its own can also go in pages, atomic=0)"},
	{msgLastAdministrator, "no token without an end would have the right auth any more; give it to another one first"},
}

// wordings returns the text of a message for clients and in encoded results. msg may be either.
func wordings(msg string) (shown, stored string) {
	for _, m := range storedMessages {
		if msg == m.shown || msg == m.stored {
			return m.shown, m.stored
		}
	}
	return msg, msg
}

// EncodeResult encodes the result of a client's command, or its error. The encoding is stored for a retried
// command, and sent to the node that forwarded the command.
func EncodeResult(r *Result) []byte {
	var e encoder
	if r.Err == nil {
		e.b = make([]byte, 0, encodedItemBytes(&r.Txn)+numbersBytes) // growing it would copy a big result many times
	}
	e.byte(resultVersion)
	t, ok := &r.Txn, r.Err == nil
	flags := e.flags(!ok, ok && t.Succeeded, t.Replayed, ok && r.Pin.ID != "", ok && r.Compaction.To != 0, ok && r.Settings != kv.ClusterSettings{}, ok && r.Restored != kv.Restored{}, !ok && r.Err.Reason != "")
	e.uvarint(uint64(t.Revision))
	if !ok {
		_, msg := wordings(r.Err.Msg)
		e.string(string(r.Err.Code))
		e.string(msg)
		e.uvarint(uint64(r.Err.CurrentRevision), uint64(r.Err.OldestRevision), uint64(r.Err.RetryAfter/time.Millisecond))
		if flags&resultReason != 0 {
			e.string(string(r.Err.Reason))
		}
		return e.b
	}
	if flags&resultPin != 0 {
		e.string(r.Pin.ID)
		e.uvarint(uint64(r.Pin.Revision), millis(r.Pin.ExpiresAt))
	}
	if flags&resultCompaction != 0 {
		e.uvarint(uint64(r.Compaction.To), uint64(len(r.Compaction.HeldBy)))
		for _, id := range r.Compaction.HeldBy {
			e.string(id)
		}
	}
	if flags&resultSettings != 0 {
		e.bytes(encodeJSON(r.Settings))
	}
	if flags&resultRestored != 0 {
		e.uvarint(uint64(r.Restored.Revision), r.Restored.Keys)
		e.b = append(e.b, r.Restored.SHA256[:]...)
		e.bool(r.Restored.Repeated)
	}
	e.uvarint(uint64(t.FailedRevision))
	e.opResults(t.Ops)
	return e.b
}

// numbersBytes is enough for a result without items, or for the numbers of an item.
const numbersBytes = 48

func encodedItemBytes(t *kv.TxnResult) (n int) {
	for it := range t.Items {
		n += len(it.Key) + len(it.ContentType) + len(it.Value) + numbersBytes
	}
	return n
}

func (e *encoder) opResults(ops []kv.OpResult) {
	e.uvarint(uint64(len(ops)))
	for i := range ops {
		e.opResult(&ops[i])
	}
}

func (e *encoder) opResult(o *kv.OpResult) {
	e.byte(byte(o.Kind))
	e.flags(o.Created, o.More, o.Item != nil, o.Previous != nil, o.Count != 0, o.Txn != nil)
	e.uvarint(uint64(o.ModRevision), o.Deleted)
	e.varint(o.Number)
	for _, it := range []*kv.Item{o.Item, o.Previous} {
		if it != nil {
			e.item(it)
		}
	}
	e.uvarint(uint64(len(o.Items)))
	for i := range o.Items {
		e.item(&o.Items[i])
	}
	if o.Count != 0 {
		e.uvarint(o.Count)
	}
	if o.Txn != nil {
		e.bool(o.Txn.Succeeded)
		e.opResults(o.Txn.Ops)
	}
}

func (e *encoder) item(it *kv.Item) {
	e.string(it.Key)
	e.flags(it.Value != nil, it.Lease != 0)
	if it.Value != nil {
		e.bytes(it.Value)
	}
	e.uvarint(uint64(it.CreateRevision), uint64(it.ModRevision), it.Version)
	e.string(it.ContentType)
	e.uvarint(millis(it.ExpiresAt))
	if it.Lease != 0 {
		e.lease(it.Lease)
	}
}

// DecodeResult decodes the output of EncodeResult.
func DecodeResult(b []byte) (Result, error) {
	d := decoder{b: b}
	d.version(resultVersion)
	var r Result
	flags := d.flags(resultFlags)
	r.Txn.Replayed = flags&resultReplayed != 0
	r.Txn.Revision = d.revision()
	if flags&resultFailed != 0 {
		e := &kv.Error{Code: kv.Code(d.string()), Outcome: kv.OutcomeNotApplied}
		e.Msg, _ = wordings(d.string())
		if e.Code == kv.CodeOutcomeUnknown { // the state machine could not tell, for example because its store has failed
			e.Outcome = kv.OutcomeUnknown
		}
		e.CurrentRevision, e.OldestRevision = d.revision(), d.revision()
		after := d.uvarint()
		if after > math.MaxInt32 {
			d.fail()
		}
		e.RetryAfter = time.Duration(after) * time.Millisecond
		if flags&resultReason != 0 {
			e.Reason = kv.Reason(d.string())
		}
		r.Err = e
	} else {
		r.Txn.Succeeded = flags&resultSucceeded != 0
		if flags&resultPin != 0 {
			r.Pin = kv.Pin{ID: d.string(), Revision: d.revision(), ExpiresAt: timeOf(d.uvarint())}
		}
		if flags&resultCompaction != 0 {
			r.Compaction.To = d.revision()
			for range d.count(1) {
				r.Compaction.HeldBy = append(r.Compaction.HeldBy, d.string())
			}
		}
		if flags&resultSettings != 0 && decodeJSON(d.bytes(), &r.Settings) != nil {
			d.fail()
		}
		if flags&resultRestored != 0 {
			r.Restored.Revision, r.Restored.Keys = d.revision(), d.uvarint()
			d.hash(r.Restored.SHA256[:])
			r.Restored.Repeated = d.bool()
		}
		r.Txn.FailedRevision, r.Txn.Ops = d.revision(), d.opResults(1)
	}
	if err := d.end(); err != nil {
		return Result{}, fmt.Errorf("decode result: %w", err)
	}
	return r, nil
}

// opResults reads the results of a transaction at a depth of nesting, from 1.
func (d *decoder) opResults(depth int) (ops []kv.OpResult) {
	if depth > kv.MaxTxnDepth {
		d.fail()
	}
	for n := d.count(6); n > 0 && d.err == nil; n-- {
		ops = append(ops, d.opResult(depth))
	}
	return ops
}

func (d *decoder) opResult(depth int) kv.OpResult {
	o := kv.OpResult{Kind: kv.OpKind(d.byte())}
	flags := d.flags(opResultFlags)
	o.Created, o.More = flags&opCreated != 0, flags&opMore != 0
	o.ModRevision, o.Deleted, o.Number = d.revision(), d.uvarint(), d.varint()
	if flags&opHasItem != 0 {
		it := d.item()
		o.Item = &it
	}
	if flags&opHasPrevious != 0 {
		it := d.item()
		o.Previous = &it
	}
	n := d.count(7)
	for range n {
		o.Items = append(o.Items, d.item())
	}
	if flags&opHasCount != 0 {
		o.Count = d.uvarint()
	}
	if flags&opHasTxn != 0 {
		o.Txn = &kv.TxnResult{Succeeded: d.bool(), Ops: d.opResults(depth + 1)}
	}
	return o
}

func (d *decoder) item() kv.Item {
	it := kv.Item{Key: d.string()}
	flags := d.flags(itemFlags)
	if flags&itemHasValue != 0 {
		it.Value = append([]byte{}, d.bytes()...)
	}
	it.CreateRevision, it.ModRevision, it.Version = d.revision(), d.revision(), d.uvarint()
	it.ContentType, it.ExpiresAt = d.string(), timeOf(d.uvarint())
	if flags&itemHasLease != 0 {
		it.Lease = d.lease()
	}
	return it
}
