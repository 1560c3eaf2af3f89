package command

import (
	"cmp"
	"math"
	"time"

	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

// EncodeTxn encodes the command of a client's transaction. receivedAt is the cluster time in milliseconds at which a
// node received the request, 0 if unknown; it is used only with an idempotency key. EncodeTxn returns invalid-argument
// or too-large if the transaction could never be applied.
func EncodeTxn(t kv.Txn, receivedAt uint64, by request.Author) ([]byte, error) {
	if n := len(t.If) + max(len(t.Then), len(t.Else)); n > kv.MaxTouchedKeys {
		return nil, kv.NotApplied(kv.CodeTooLarge, "a transaction may have %d conditions and operations at most, this one has %d; split it", kv.MaxTouchedKeys, n)
	}
	if err := ValidateTxn(t); err != nil {
		return nil, err
	}
	size, kind := 64+len(by.Name), byte(KindTxn)
	for c, op := range t.Parts {
		size += PartBytes(c, op)
		if op != nil && readsPast(op) {
			kind = KindPastTxn
		}
	}
	e := codec.Encoder{Buf: make([]byte, 0, size)}
	if k, ok := request.ParseNumberedKey(t.Once.Key); ok {
		e.Byte(KindNumbered)
		e.Uvarint(uint64(k.Number), uint64(k.Floor))
		t.Once.Key = "\x00sequence " + k.Sequence
	}
	if t.Once.Key != "" {
		encodeOnceHead(&e, t.Once, receivedAt)
	}
	e.Buf = append(AppendAuthor(e.Buf, by), kind)
	EncodeTxnBody(&e, &t)
	if len(e.Buf) > MaxBytes {
		return nil, kv.NotApplied(kv.CodeTooLarge, "the transaction takes %d bytes, more than %d; split it", len(e.Buf), MaxBytes)
	}
	return e.Buf, nil
}

// The flags of an operation.
const (
	opPrevious = 1 << iota
	opReverse
	opKeysOnly
	opExpiresAt // the field of the ttl holds the time at which the key expires
	opLease     // the id follows the operation
	opKeepValue
	opKeepLease
	opQuery // the query follows the operation
	opFlags = 1<<iota - 1
)

// The flags of a query.
const (
	queryCount = 1 << iota
	queryCountOnly
	queryFlags = 1<<iota - 1
)

func flagsOf(op *kv.Op) byte {
	return codec.PackFlags(op.Previous, op.Reverse, op.KeysOnly, !op.ExpiresAt.IsZero(), op.Lease != 0, op.KeepValue, op.KeepLease, op.Query != nil)
}

// IsRange reports whether operations of the kind have a range instead of a key.
func IsRange(k kv.OpKind) bool { return k == kv.OpRange || k == kv.OpDeleteRange }

func readsPast(op *kv.Op) bool { return op.Query != nil && op.Query.Revision != 0 }

// DecodeTxn decodes a transaction. Its keys and values share the memory of the command, so code that keeps one for long
// must copy it.
func DecodeTxn(d *codec.Decoder) (kv.Txn, error) {
	t := decodeTxnBody(d, 1)
	if err := d.End(); err != nil {
		return kv.Txn{}, err
	}
	return t, ValidateTxn(t)
}

func checkTxn(body []byte) (kv.Txn, error) { return DecodeTxn(&codec.Decoder{Buf: body}) }

// EncodeTxnBody appends a transaction without validating it.
func EncodeTxnBody(e *codec.Encoder, t *kv.Txn) {
	e.Uvarint(uint64(len(t.If)))
	for i := range t.If {
		c := &t.If[i]
		e.Text(c.Key)
		e.Byte(byte(c.Target))
		e.Byte(byte(c.Op))
		e.Uvarint(c.Number)
		e.Bytes(c.Value)
		if c.Range != nil { // the key is empty
			e.Text(c.Range.Start)
			e.Text(c.Range.End)
		}
	}
	for _, ops := range [][]kv.Op{t.Then, t.Else} {
		e.Uvarint(uint64(len(ops)))
		for i := range ops {
			encodeOp(e, &ops[i])
		}
	}
}

func encodeOp(e *codec.Encoder, op *kv.Op) {
	if op.Counter != nil {
		encodeCounter(e, op.Counter)
	}
	if op.Delay != 0 {
		e.Byte(delayMark)
		e.Uvarint(uint64(op.Delay / time.Millisecond))
	}
	e.Byte(byte(op.Kind))
	e.Byte(flagsOf(op))
	if op.Kind == kv.OpTxn {
		EncodeTxnBody(e, op.Txn)
		return
	}
	if IsRange(op.Kind) {
		e.Text(op.Range.Start)
		e.Text(op.Range.End)
		limit := op.Limit
		if limit > kv.MaxTouchedKeys { // a query without a limit fails before it has found that many keys
			limit = 0
		}
		e.Uvarint(uint64(limit))
		if q := op.Query; q != nil {
			e.Byte(byte(q.SortBy))
			e.Flags(q.Count, q.CountOnly)
			e.Uvarint(uint64(q.Revision), uint64(q.MinModRevision), uint64(q.MaxModRevision), uint64(q.MinCreateRevision), uint64(q.MaxCreateRevision))
		}
		return
	}
	e.Text(op.Key)
	e.Bytes(op.Value)
	e.Text(op.ContentType)
	if op.ExpiresAt.IsZero() {
		e.Uvarint(uint64(op.TTL / time.Millisecond))
	} else {
		e.Uvarint(codec.Millis(op.ExpiresAt))
	}
	e.Varint(cmp.Or(int64(op.MaxAttempts), op.By))
	if op.Lease != 0 {
		e.Lease(op.Lease)
	}
}

// decodeTxnBody reads a transaction at a depth of nesting, from 1.
func decodeTxnBody(d *codec.Decoder, depth int) (t kv.Txn) {
	d.FailIf(depth > kv.MaxTxnDepth)
	for n := d.Count(5); n > 0 && d.Err == nil; n-- {
		c := kv.Cond{Key: d.SharedText(), Target: kv.CondTarget(d.Byte()), Op: kv.CondOp(d.Byte()), Number: d.Uvarint(), Value: d.Bytes()}
		if c.Key == "" {
			c.Range = &kv.Range{Start: d.Text(), End: d.Text()}
		}
		t.If = append(t.If, c)
	}
	t.Then, t.Else = decodeOps(d, depth), decodeOps(d, depth)
	return t
}

func decodeOps(d *codec.Decoder, depth int) (ops []kv.Op) {
	n := d.Count(5)
	if depth == 1 { // if nested levels preallocated too, a small input could take much memory
		ops = make([]kv.Op, 0, n)
	}
	for ; n > 0 && d.Err == nil; n-- {
		ops = append(ops, decodeOp(d, depth))
	}
	return ops
}

func decodeQuery(d *codec.Decoder) *kv.Query {
	q := &kv.Query{SortBy: kv.SortTarget(d.Byte())}
	flags := d.Flags(queryFlags)
	q.Count, q.CountOnly, q.Revision = flags&queryCount != 0, flags&queryCountOnly != 0, d.Revision()
	q.MinModRevision, q.MaxModRevision, q.MinCreateRevision, q.MaxCreateRevision = d.Revision(), d.Revision(), d.Revision(), d.Revision()
	return q
}

func decodeOp(d *codec.Decoder, depth int) kv.Op {
	op := kv.Op{Kind: kv.OpKind(d.Byte())}
	if op.Kind == counterMark {
		op.Counter = decodeCounter(d)
		op.Kind = kv.OpKind(d.Byte())
	}
	if op.Kind == delayMark {
		op.Delay = decodeDelay(d)
		op.Kind = kv.OpKind(d.Byte())
	}
	flags := d.Flags(opFlags)
	op.Previous, op.Reverse, op.KeysOnly = flags&opPrevious != 0, flags&opReverse != 0, flags&opKeysOnly != 0
	op.KeepValue, op.KeepLease = flags&opKeepValue != 0, flags&opKeepLease != 0
	d.FailIf(flags&opLease != 0 && op.Kind != kv.OpPut && op.Kind != kv.OpTake)
	d.FailIf(flags&opQuery != 0 && op.Kind != kv.OpRange)
	if op.Kind == kv.OpTxn {
		op.Txn = new(decodeTxnBody(d, depth+1))
		return op
	}
	if IsRange(op.Kind) {
		op.Range = kv.Range{Start: d.Text(), End: d.Text()}
		limit := d.Uvarint()
		d.FailIf(limit > kv.MaxTouchedKeys)
		op.Limit = int(limit)
		if flags&opQuery != 0 {
			op.Query = decodeQuery(d)
		}
		return op
	}
	op.Key, op.Value, op.ContentType = d.SharedText(), d.Bytes(), d.Text()
	ttl := d.Uvarint()
	switch {
	case flags&opExpiresAt != 0:
		d.FailIf(ttl < 1 || ttl > maxExpiresAt)
		op.ExpiresAt = codec.TimeOf(ttl)
	case ttl > uint64(MaxTTL/time.Millisecond):
		d.Fail()
	default:
		op.TTL = time.Duration(ttl) * time.Millisecond
	}
	op.By = d.Varint()
	if op.Kind == kv.OpTake {
		op.MaxAttempts, op.By = uint64(op.By), 0
	}
	if flags&opLease != 0 {
		op.Lease = d.Lease()
		d.FailIf(op.Lease == 0)
	}
	return op
}

// OperationBytes covers a condition or an operation in the command and in the stored result.
const OperationBytes = 40

// PartBytes bounds the size in a command of the condition c or, if that is nil, the operation op.
func PartBytes(c *kv.Cond, op *kv.Op) int {
	if c != nil {
		return OperationBytes + c.KeyBytes() + len(c.Value)
	}
	if op.Query != nil {
		return 3*OperationBytes + len(op.Range.Start) + len(op.Range.End)
	}
	if op.Counter != nil || op.Delay != 0 {
		return 2*OperationBytes + len(op.Key) + len(op.Value) + len(op.ContentType)
	}
	return OperationBytes + len(op.Key) + len(op.Value) + len(op.ContentType) + len(op.Range.Start) + len(op.Range.End)
}

// QueryOf returns the query of a range, and the most items that it returns.
func QueryOf(op *kv.Op) (q kv.Query, limit int) {
	if op.Query != nil {
		q = *op.Query
	}
	return q, min(cmp.Or(op.Limit, math.MaxInt), math.MaxInt/4)
}

const (
	maxExpiresAt = 253_402_300_799_999 // milliseconds; the end of the year 9999
	// MaxTTL bounds the time to live in a command. It is a little above the limit for clients, kv.MaxTTL.
	MaxTTL = 100 * 366 * 24 * time.Hour
	// MaxContentTypeBytes bounds the content type of a key.
	MaxContentTypeBytes = 1 << 10
)

// ValidateTxn returns an error if no state could make t valid.
func ValidateTxn(t kv.Txn) (err error) {
	if err := t.CheckDepth(); err != nil {
		return err
	}
	for c, op := range t.Parts {
		if c != nil {
			err = validateCond(c)
		} else {
			err = cmp.Or(validateOp(op), validateOptions(op), validateCounter(op), validateQueueOp(&t, op))
		}
		if err != nil {
			break
		}
	}
	return err
}

func badTxn(format string, args ...any) error {
	return kv.NotApplied(kv.CodeInvalidArgument, format, args...)
}

func validateCond(c *kv.Cond) error {
	switch {
	case c.Key == "" && c.Range == nil:
		return badTxn("a condition has an empty key")
	case c.Key != "" && c.Range != nil:
		return badTxn("a condition has both a key and a range")
	case c.Range != nil && max(len(c.Range.Start), len(c.Range.End))-1 > kv.MaxKeyBytesBound:
		return kv.NotApplied(kv.CodeTooLarge, "the range of a condition has a bound that is longer than %d bytes", kv.MaxKeyBytesBound)
	case c.Target < kv.CondModRevision || c.Target > kv.CondInteger:
		return badTxn("a condition has an unknown target")
	case c.Op < kv.CmpEqual || c.Op > kv.CmpGreaterEqual:
		return badTxn("a condition has an unknown comparison")
	case c.Target == kv.CondExists && c.Op != kv.CmpEqual:
		return badTxn("existence compares for equality only")
	}
	return nil
}

// validTTL reports whether a command can hold d, in whole milliseconds.
func validTTL(d time.Duration) bool { return d >= 0 && d <= MaxTTL && d%time.Millisecond == 0 }

func validateOp(op *kv.Op) error {
	// The end of a range that contains only the longest key is one byte longer than that key.
	longest := max(len(op.Key), len(op.Range.Start)-1, len(op.Range.End)-1)
	switch {
	case op.Kind < kv.OpPut || op.Kind > kv.OpTake:
		return badTxn("an operation has an unknown kind")
	case op.Key == "" && !IsRange(op.Kind) && op.Kind != kv.OpTxn:
		return badTxn("an operation has an empty key")
	case longest > kv.MaxKeyBytesBound:
		return kv.NotApplied(kv.CodeTooLarge, "a key of %d bytes is longer than %d", longest, kv.MaxKeyBytesBound)
	case !validTTL(op.TTL):
		return badTxn("a ttl is out of range")
	case !op.ExpiresAt.IsZero() && (op.Kind != kv.OpPut || op.TTL != 0):
		return badTxn("an expiry time is allowed only for a put without a ttl")
	case !op.ExpiresAt.IsZero() && (codec.Millis(op.ExpiresAt) < 1 || codec.Millis(op.ExpiresAt) > maxExpiresAt):
		return badTxn("the expiry time is out of range")
	case op.Kind == kv.OpTouch && op.TTL == 0:
		return badTxn("touch needs a ttl")
	case len(op.ContentType) > MaxContentTypeBytes:
		return badTxn("a content type is longer than %d bytes", MaxContentTypeBytes)
	case op.Kind == kv.OpRange && op.Query == nil && (op.Limit < 1 || op.Limit > kv.MaxRangeLimit):
		return badTxn("the limit of a range is 1 to %d", kv.MaxRangeLimit)
	case op.Kind == kv.OpDeleteRange && (op.Limit < 0 || op.Limit > kv.MaxTouchedKeys):
		return badTxn("the limit of a delete is at most %d", kv.MaxTouchedKeys)
	}
	return nil
}

// validateOptions checks the fields of op that the second feature level has added.
func validateOptions(op *kv.Op) error {
	leased := op.Lease != 0 || op.KeepLease
	switch q := op.Query; {
	case (op.Txn != nil) != (op.Kind == kv.OpTxn):
		return badTxn("a nested transaction must be an operation of its own")
	case (op.Lease != 0 && op.Kind != kv.OpTake || op.KeepLease || op.KeepValue) && op.Kind != kv.OpPut:
		return badTxn("only a put can have a lease, or keep the lease or the value")
	case leased && (op.TTL != 0 || !op.ExpiresAt.IsZero()):
		return badTxn("a key can have a lease or a ttl, but not both")
	case op.KeepLease && op.Lease != 0:
		return badTxn("a put that keeps the lease can't name one")
	case op.KeepValue && (len(op.Value) > 0 || op.ContentType != ""):
		return badTxn("a put that keeps the value can't have a value or a content type")
	case q != nil && (op.Kind != kv.OpRange || op.Limit < 0 || q.SortBy > kv.SortValue):
		return badTxn("a query needs a range, a limit of 0 or more, and a known sort target")
	}
	return nil
}
