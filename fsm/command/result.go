package command

import (
	"fmt"
	"math"
	"time"

	"github.com/settkv/sett/internal/codec"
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

// Messages whose stored text differs.
const (
	msgTooManyKeys       = "a transaction may visit 100000 keys at most; split it, or name smaller ranges"
	MsgLastAdministrator = "no token without an expiry would have the permission auth any more; grant it to another token first"
)

// storedMessages pairs messages with their text in encoded results. That text is part of the format: its size counts towards
// the limit of stored results, so nodes with different texts could reject different writes. To reword an error of a command,
// add a row.
var storedMessages = [...]struct{ shown, stored string }{
	{msgTooManyKeys, "a transaction may visit 100000 keys at most; split it, or name smaller ranges (a delete of its own can also go in pages, atomic=0)"},
	{MsgLastAdministrator, "no token without an end would have the right auth any more; give it to another one first"},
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
	var e codec.Encoder
	if r.Err == nil {
		e.Buf = make([]byte, 0, encodedItemBytes(&r.Txn)+numbersBytes) // growing it would copy a big result many times
	}
	e.Byte(resultVersion)
	t, ok := &r.Txn, r.Err == nil
	flags := e.Flags(!ok, ok && t.Succeeded, t.Replayed, ok && r.Pin.ID != "", ok && r.Compaction.To != 0,
		ok && r.Settings != kv.ClusterSettings{}, ok && r.Restored != kv.Restored{}, !ok && r.Err.Reason != "")
	e.Uvarint(uint64(t.Revision))
	if !ok {
		_, msg := wordings(r.Err.Msg)
		e.Text(string(r.Err.Code))
		e.Text(msg)
		e.Uvarint(uint64(r.Err.CurrentRevision), uint64(r.Err.OldestRevision), uint64(r.Err.RetryAfter/time.Millisecond))
		if flags&resultReason != 0 {
			e.Text(string(r.Err.Reason))
		}
		return e.Buf
	}
	if flags&resultPin != 0 {
		e.Text(r.Pin.ID)
		e.Uvarint(uint64(r.Pin.Revision), codec.Millis(r.Pin.ExpiresAt))
	}
	if flags&resultCompaction != 0 {
		e.Uvarint(uint64(r.Compaction.To), uint64(len(r.Compaction.HeldBy)))
		for _, id := range r.Compaction.HeldBy {
			e.Text(id)
		}
	}
	if flags&resultSettings != 0 {
		e.Bytes(codec.EncodeJSON(r.Settings))
	}
	if flags&resultRestored != 0 {
		e.Uvarint(uint64(r.Restored.Revision), r.Restored.Keys)
		e.Buf = append(e.Buf, r.Restored.SHA256[:]...)
		e.Bool(r.Restored.Repeated)
	}
	e.Uvarint(uint64(t.FailedRevision))
	encodeOpResults(&e, t.Ops)
	return e.Buf
}

// numbersBytes is enough for a result without items, or for the numbers of an item.
const numbersBytes = 48

func encodedItemBytes(t *kv.TxnResult) (n int) {
	for it := range t.Items {
		n += len(it.Key) + len(it.ContentType) + len(it.Value) + numbersBytes
	}
	return n
}

// DecodeResult decodes the output of EncodeResult.
func DecodeResult(b []byte) (Result, error) {
	d := codec.Decoder{Buf: b}
	d.Version(resultVersion)
	var r Result
	flags := d.Flags(resultFlags)
	r.Txn.Replayed = flags&resultReplayed != 0
	r.Txn.Revision = d.Revision()
	if flags&resultFailed != 0 {
		e := &kv.Error{Code: kv.Code(d.Text()), Outcome: kv.OutcomeNotApplied}
		e.Msg, _ = wordings(d.Text())
		if e.Code == kv.CodeOutcomeUnknown { // the state machine could not tell, for example because its store has failed
			e.Outcome = kv.OutcomeUnknown
		}
		e.CurrentRevision, e.OldestRevision = d.Revision(), d.Revision()
		after := d.Uvarint()
		d.FailIf(after > math.MaxInt32)
		e.RetryAfter = time.Duration(after) * time.Millisecond
		if flags&resultReason != 0 {
			e.Reason = kv.Reason(d.Text())
		}
		r.Err = e
	} else {
		r.Txn.Succeeded = flags&resultSucceeded != 0
		if flags&resultPin != 0 {
			r.Pin = kv.Pin{ID: d.Text(), Revision: d.Revision(), ExpiresAt: codec.TimeOf(d.Uvarint())}
		}
		if flags&resultCompaction != 0 {
			r.Compaction.To = d.Revision()
			for range d.Count(1) {
				r.Compaction.HeldBy = append(r.Compaction.HeldBy, d.Text())
			}
		}
		if flags&resultSettings != 0 {
			d.FailIf(codec.DecodeJSON(d.Bytes(), &r.Settings) != nil)
		}
		if flags&resultRestored != 0 {
			r.Restored.Revision, r.Restored.Keys = d.Revision(), d.Uvarint()
			d.Hash(r.Restored.SHA256[:])
			r.Restored.Repeated = d.Bool()
		}
		r.Txn.FailedRevision, r.Txn.Ops = d.Revision(), decodeOpResults(&d, 1)
	}
	if err := d.End(); err != nil {
		return Result{}, fmt.Errorf("decode result: %w", err)
	}
	return r, nil
}

func encodeOpResults(e *codec.Encoder, ops []kv.OpResult) {
	e.Uvarint(uint64(len(ops)))
	for i := range ops {
		encodeOpResult(e, &ops[i])
	}
}

func encodeOpResult(e *codec.Encoder, o *kv.OpResult) {
	e.Byte(byte(o.Kind))
	e.Flags(o.Created, o.More, o.Item != nil, o.Previous != nil, o.Count != 0, o.Txn != nil)
	e.Uvarint(uint64(o.ModRevision), o.Deleted)
	e.Varint(o.Number)
	for _, it := range []*kv.Item{o.Item, o.Previous} {
		if it != nil {
			encodeItem(e, it)
		}
	}
	e.Uvarint(uint64(len(o.Items)))
	for i := range o.Items {
		encodeItem(e, &o.Items[i])
	}
	if o.Count != 0 {
		e.Uvarint(o.Count)
	}
	if o.Txn != nil {
		e.Bool(o.Txn.Succeeded)
		encodeOpResults(e, o.Txn.Ops)
	}
}

func encodeItem(e *codec.Encoder, it *kv.Item) {
	e.Text(it.Key)
	e.Flags(it.Value != nil, it.Lease != 0)
	if it.Value != nil {
		e.Bytes(it.Value)
	}
	e.Uvarint(uint64(it.CreateRevision), uint64(it.ModRevision), it.Version)
	e.Text(it.ContentType)
	e.Uvarint(codec.Millis(it.ExpiresAt))
	if it.Lease != 0 {
		e.Lease(it.Lease)
	}
}

// decodeOpResults reads the results of a transaction at a depth of nesting, from 1.
func decodeOpResults(d *codec.Decoder, depth int) (ops []kv.OpResult) {
	d.FailIf(depth > kv.MaxTxnDepth)
	for n := d.Count(6); n > 0 && d.Err == nil; n-- {
		ops = append(ops, decodeOpResult(d, depth))
	}
	return ops
}

func decodeOpResult(d *codec.Decoder, depth int) kv.OpResult {
	o := kv.OpResult{Kind: kv.OpKind(d.Byte())}
	flags := d.Flags(opResultFlags)
	o.Created, o.More = flags&opCreated != 0, flags&opMore != 0
	o.ModRevision, o.Deleted, o.Number = d.Revision(), d.Uvarint(), d.Varint()
	if flags&opHasItem != 0 {
		o.Item = new(decodeItem(d))
	}
	if flags&opHasPrevious != 0 {
		o.Previous = new(decodeItem(d))
	}
	for range d.Count(7) {
		o.Items = append(o.Items, decodeItem(d))
	}
	if flags&opHasCount != 0 {
		o.Count = d.Uvarint()
	}
	if flags&opHasTxn != 0 {
		o.Txn = &kv.TxnResult{Succeeded: d.Bool(), Ops: decodeOpResults(d, depth+1)}
	}
	if o.Kind == kv.OpTake && o.Item != nil {
		o.Taken = &kv.Taken{Key: o.Item.Key, Attempt: o.Count, Spent: o.More}
	}
	return o
}

func decodeItem(d *codec.Decoder) kv.Item {
	it := kv.Item{Key: d.Text()}
	flags := d.Flags(itemFlags)
	if flags&itemHasValue != 0 {
		it.Value = append([]byte{}, d.Bytes()...)
	}
	it.CreateRevision, it.ModRevision, it.Version = d.Revision(), d.Revision(), d.Uvarint()
	it.ContentType, it.ExpiresAt = d.Text(), codec.TimeOf(d.Uvarint())
	if flags&itemHasLease != 0 {
		it.Lease = d.Lease()
	}
	return it
}
