package fsm

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/settkv/sett/kv"
)

const (
	maxExpiresAt = 253_402_300_799_999 // milliseconds; the end of the year 9999
	maxTTL       = 100 * 366 * 24 * time.Hour
)

// EncodeTxn encodes the command of a client's transaction. receivedAt is the cluster time in milliseconds at which a node
// received the request, 0 if unknown; it is used only with an idempotency key. EncodeTxn returns invalid-argument or
// too-large if the transaction could never be applied.
func EncodeTxn(t kv.Txn, receivedAt uint64) ([]byte, error) {
	if n := len(t.If) + max(len(t.Then), len(t.Else)); n > kv.MaxTouchedKeys {
		return nil, kv.NotApplied(kv.CodeTooLarge, "a transaction may have %d conditions and operations at most, this one has %d; split it", kv.MaxTouchedKeys, n)
	}
	if err := validateTxn(t); err != nil {
		return nil, err
	}
	size := 64
	for c, op := range t.Parts {
		size += partBytes(c, op)
	}
	e := encoder{b: make([]byte, 0, size)}
	if t.Once.Key != "" {
		e.byte(cmdOnce)
		e.once(t.Once, receivedAt)
	}
	e.byte(cmdTxn)
	e.txn(&t)
	if len(e.b) > MaxCommandBytes {
		return nil, kv.NotApplied(kv.CodeTooLarge, "the transaction takes %d bytes, more than %d; split it", len(e.b), MaxCommandBytes)
	}
	return e.b, nil
}

// The flags of an operation.
const (
	opPrevious = 1 << iota
	opReverse
	opKeysOnly
	opExpiresAt // the field of the ttl holds the time at which the key expires
	opFlags     = 1<<iota - 1
)

func flagsOf(op *kv.Op) byte {
	return packFlags(op.Previous, op.Reverse, op.KeysOnly, !op.ExpiresAt.IsZero())
}

func isRange(k kv.OpKind) bool { return k == kv.OpRange || k == kv.OpDeleteRange }

func (e *encoder) txn(t *kv.Txn) {
	e.uvarint(uint64(len(t.If)))
	for i := range t.If {
		c := &t.If[i]
		e.string(c.Key)
		e.byte(byte(c.Target))
		e.byte(byte(c.Op))
		e.uvarint(c.Number)
		e.bytes(c.Value)
	}
	for _, ops := range [][]kv.Op{t.Then, t.Else} {
		e.uvarint(uint64(len(ops)))
		for i := range ops {
			e.op(&ops[i])
		}
	}
}

func (e *encoder) op(op *kv.Op) {
	e.byte(byte(op.Kind))
	e.byte(flagsOf(op))
	if isRange(op.Kind) {
		e.string(op.Range.Start)
		e.string(op.Range.End)
		e.uvarint(uint64(op.Limit))
		return
	}
	e.string(op.Key)
	e.bytes(op.Value)
	e.string(op.ContentType)
	if op.ExpiresAt.IsZero() {
		e.uvarint(uint64(op.TTL / time.Millisecond))
	} else {
		e.uvarint(millis(op.ExpiresAt))
	}
	e.varint(op.By)
}

func validateTxn(t kv.Txn) (err error) {
	for c, op := range t.Parts {
		if c != nil {
			err = validateCond(c)
		} else {
			err = validateOp(op)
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
	case c.Key == "":
		return badTxn("a condition has an empty key")
	case condTargetLevels[c.Target] == 0:
		return badTxn("a condition has an unknown target")
	case condOpLevels[c.Op] == 0:
		return badTxn("a condition has an unknown comparison")
	case (c.Target == kv.CondExists || c.Target == kv.CondValue) && c.Op != kv.CmpEqual:
		return badTxn("existence and values compare for equality only")
	}
	return nil
}

func validateOp(op *kv.Op) error {
	// The end of a range that contains only the longest key is one byte longer than that key.
	longest := max(len(op.Key), len(op.Range.Start)-1, len(op.Range.End)-1)
	switch {
	case opLevels[op.Kind] == 0:
		return badTxn("an operation has an unknown kind")
	case op.Key == "" && !isRange(op.Kind):
		return badTxn("an operation has an empty key")
	case longest > maxKeyBytes:
		return kv.NotApplied(kv.CodeTooLarge, "a key of %d bytes is longer than %d", longest, maxKeyBytes)
	case op.TTL < 0 || op.TTL > maxTTL || op.TTL%time.Millisecond != 0: // a command holds whole milliseconds
		return badTxn("a ttl is out of range")
	case !op.ExpiresAt.IsZero() && (op.Kind != kv.OpPut || op.TTL != 0):
		return badTxn("an expiry time is allowed only for a put without a ttl")
	case !op.ExpiresAt.IsZero() && (millis(op.ExpiresAt) < 1 || millis(op.ExpiresAt) > maxExpiresAt):
		return badTxn("the expiry time is out of range")
	case op.Kind == kv.OpTouch && op.TTL == 0:
		return badTxn("touch needs a ttl")
	case len(op.ContentType) > maxContentTypeBytes:
		return badTxn("a content type is longer than %d bytes", maxContentTypeBytes)
	case op.Kind == kv.OpRange && (op.Limit < 1 || op.Limit > kv.MaxRangeLimit):
		return badTxn("the limit of a range is 1 to %d", kv.MaxRangeLimit)
	case op.Kind == kv.OpDeleteRange && (op.Limit < 0 || op.Limit > kv.MaxTouchedKeys):
		return badTxn("the limit of a delete is at most %d", kv.MaxTouchedKeys)
	}
	return nil
}

// decodeTxn decodes a transaction. Its keys and values share the memory of the command, so code that keeps one for long
// must copy it.
func decodeTxn(d *decoder) (kv.Txn, error) {
	var t kv.Txn
	n := d.count(5)
	for range n {
		t.If = append(t.If, kv.Cond{
			Key: d.shared(), Target: kv.CondTarget(d.byte()), Op: kv.CondOp(d.byte()),
			Number: d.uvarint(), Value: d.bytes(),
		})
	}
	for _, ops := range []*[]kv.Op{&t.Then, &t.Else} {
		n := d.count(5)
		*ops = make([]kv.Op, 0, n)
		for range n {
			*ops = append(*ops, d.op())
		}
	}
	if err := d.end(); err != nil {
		return kv.Txn{}, err
	}
	return t, validateTxn(t)
}

func (d *decoder) op() kv.Op {
	op := kv.Op{Kind: kv.OpKind(d.byte())}
	flags := d.flags(opFlags)
	op.Previous, op.Reverse, op.KeysOnly = flags&opPrevious != 0, flags&opReverse != 0, flags&opKeysOnly != 0
	if isRange(op.Kind) {
		op.Range = kv.Range{Start: d.string(), End: d.string()}
		limit := d.uvarint()
		if limit > kv.MaxTouchedKeys {
			d.fail()
		}
		op.Limit = int(limit)
		return op
	}
	op.Key, op.Value, op.ContentType = d.shared(), d.bytes(), d.string()
	ttl := d.uvarint()
	switch {
	case flags&opExpiresAt != 0:
		if ttl < 1 || ttl > maxExpiresAt {
			d.fail()
		}
		op.ExpiresAt = timeOf(ttl)
	case ttl > uint64(maxTTL/time.Millisecond):
		d.fail()
	default:
		op.TTL = time.Duration(ttl) * time.Millisecond
	}
	op.By = d.varint()
	return op
}

func checkTxn(body []byte) (kv.Txn, error) { return decodeTxn(&decoder{b: body}) }

func (b *batch) applyTxn(d *decoder) (Result, error) {
	f, s := b.f, &b.f.state
	tx, err := decodeTxn(d)
	if err != nil {
		return Result{}, err
	}
	t := s.begin(b.view, &tx, &f.metadata.settings)
	t.wanted = b.wanted
	res, err := t.run(&tx)
	if err == nil {
		err = b.checkQuotas(t)
	}
	if err == nil && b.once {
		err = b.checkResultFits(len(res.Ops), t.returned+uint64(t.items)*resultItemBytes)
	}
	if err != nil {
		t.undo()
		if e, ok := errors.AsType[*kv.Error](err); ok && e.Outcome == kv.OutcomeNotApplied {
			return Result{Err: e}, nil
		}
		return Result{}, err
	}
	changed, err := b.settle(t)
	if err != nil {
		return Result{}, err
	}
	if !changed {
		t.capRevisions(&res, s.rev)
	}
	return Result{Txn: res, returned: t.returned}, nil
}

func describeTxn(d *decoder) string {
	t, err := decodeTxn(d)
	if err != nil {
		return err.Error()
	}
	var b strings.Builder
	for _, c := range t.If {
		fmt.Fprintf(&b, " if %q target %d comparison %d %d %s", c.Key, c.Target, c.Op, c.Number, preview(c.Value))
	}
	for i, ops := range [][]kv.Op{t.Then, t.Else} {
		if i > 0 && len(ops) > 0 {
			b.WriteString(" else")
		}
		for _, o := range ops {
			if isRange(o.Kind) {
				fmt.Fprintf(&b, " %v from %q to %q", o.Kind, o.Range.Start, o.Range.End)
				continue
			}
			fmt.Fprintf(&b, " %v %q", o.Kind, o.Key)
			switch o.Kind {
			case kv.OpPut, kv.OpAppend:
				b.WriteString(" " + preview(o.Value))
			case kv.OpIncr:
				fmt.Fprintf(&b, " by %d", o.By)
			}
		}
	}
	return strings.TrimPrefix(b.String(), " ")
}
