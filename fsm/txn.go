package fsm

import (
	"cmp"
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
	size, kind := 64, byte(cmdTxn)
	for c, op := range t.Parts {
		size += partBytes(c, op)
		if op != nil && readsPast(op) {
			kind = cmdPastTxn
		}
	}
	e := encoder{b: make([]byte, 0, size)}
	if t.Once.Key != "" {
		e.byte(cmdOnce)
		e.once(t.Once, receivedAt)
	}
	e.byte(kind)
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
	return packFlags(op.Previous, op.Reverse, op.KeysOnly, !op.ExpiresAt.IsZero(), op.Lease != 0, op.KeepValue, op.KeepLease, op.Query != nil)
}

func isRange(k kv.OpKind) bool { return k == kv.OpRange || k == kv.OpDeleteRange }

func readsPast(op *kv.Op) bool { return op.Query != nil && op.Query.Revision != 0 }

func (e *encoder) txn(t *kv.Txn) {
	e.uvarint(uint64(len(t.If)))
	for i := range t.If {
		c := &t.If[i]
		e.string(c.Key)
		e.byte(byte(c.Target))
		e.byte(byte(c.Op))
		e.uvarint(c.Number)
		e.bytes(c.Value)
		if c.Range != nil { // the key is empty
			e.string(c.Range.Start)
			e.string(c.Range.End)
		}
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
	if op.Kind == kv.OpTxn {
		e.txn(op.Txn)
		return
	}
	if isRange(op.Kind) {
		e.string(op.Range.Start)
		e.string(op.Range.End)
		limit := op.Limit
		if limit > kv.MaxTouchedKeys { // a query without a limit fails before it has found that many keys
			limit = 0
		}
		e.uvarint(uint64(limit))
		if q := op.Query; q != nil {
			e.byte(byte(q.SortBy))
			e.flags(q.Count, q.CountOnly)
			e.uvarint(uint64(q.Revision), uint64(q.MinModRevision), uint64(q.MaxModRevision), uint64(q.MinCreateRevision), uint64(q.MaxCreateRevision))
		}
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
	if op.Lease != 0 {
		e.lease(op.Lease)
	}
}

func validateTxn(t kv.Txn) (err error) {
	if err := t.CheckDepth(); err != nil {
		return err
	}
	for c, op := range t.Parts {
		if c != nil {
			err = validateCond(c)
		} else {
			err = cmp.Or(validateOp(op), validateOptions(op))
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
	case c.Range != nil && max(len(c.Range.Start), len(c.Range.End))-1 > maxKeyBytes:
		return kv.NotApplied(kv.CodeTooLarge, "the range of a condition has a bound that is longer than %d bytes", maxKeyBytes)
	case condTargetLevels[c.Target] == 0:
		return badTxn("a condition has an unknown target")
	case condOpLevels[c.Op] == 0:
		return badTxn("a condition has an unknown comparison")
	case c.Target == kv.CondExists && c.Op != kv.CmpEqual:
		return badTxn("existence compares for equality only")
	}
	return nil
}

func validateOp(op *kv.Op) error {
	// The end of a range that contains only the longest key is one byte longer than that key.
	longest := max(len(op.Key), len(op.Range.Start)-1, len(op.Range.End)-1)
	switch {
	case opLevels[op.Kind] == 0:
		return badTxn("an operation has an unknown kind")
	case op.Key == "" && !isRange(op.Kind) && op.Kind != kv.OpTxn:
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
	case (leased || op.KeepValue) && op.Kind != kv.OpPut:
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

// decodeTxn decodes a transaction. Its keys and values share the memory of the command, so code that keeps one for long
// must copy it.
func decodeTxn(d *decoder) (kv.Txn, error) {
	t := d.txn(1)
	if err := d.end(); err != nil {
		return kv.Txn{}, err
	}
	return t, validateTxn(t)
}

// txn reads a transaction at a depth of nesting, from 1.
func (d *decoder) txn(depth int) (t kv.Txn) {
	if depth > kv.MaxTxnDepth {
		d.fail()
	}
	for n := d.count(5); n > 0 && d.err == nil; n-- {
		c := kv.Cond{Key: d.shared(), Target: kv.CondTarget(d.byte()), Op: kv.CondOp(d.byte()), Number: d.uvarint(), Value: d.bytes()}
		if c.Key == "" {
			c.Range = &kv.Range{Start: d.string(), End: d.string()}
		}
		t.If = append(t.If, c)
	}
	t.Then, t.Else = d.ops(depth), d.ops(depth)
	return t
}

func (d *decoder) ops(depth int) (ops []kv.Op) {
	n := d.count(5)
	if depth == 1 { // if nested levels preallocated too, a small input could take much memory
		ops = make([]kv.Op, 0, n)
	}
	for ; n > 0 && d.err == nil; n-- {
		ops = append(ops, d.op(depth))
	}
	return ops
}

func (d *decoder) query() *kv.Query {
	q := &kv.Query{SortBy: kv.SortTarget(d.byte())}
	flags := d.flags(queryFlags)
	q.Count, q.CountOnly, q.Revision = flags&queryCount != 0, flags&queryCountOnly != 0, d.revision()
	q.MinModRevision, q.MaxModRevision, q.MinCreateRevision, q.MaxCreateRevision = d.revision(), d.revision(), d.revision(), d.revision()
	return q
}

func (d *decoder) op(depth int) kv.Op {
	op := kv.Op{Kind: kv.OpKind(d.byte())}
	flags := d.flags(opFlags)
	op.Previous, op.Reverse, op.KeysOnly = flags&opPrevious != 0, flags&opReverse != 0, flags&opKeysOnly != 0
	op.KeepValue, op.KeepLease = flags&opKeepValue != 0, flags&opKeepLease != 0
	if flags&opLease != 0 && op.Kind != kv.OpPut || flags&opQuery != 0 && op.Kind != kv.OpRange {
		d.fail()
	}
	if op.Kind == kv.OpTxn {
		op.Txn = new(d.txn(depth + 1))
		return op
	}
	if isRange(op.Kind) {
		op.Range = kv.Range{Start: d.string(), End: d.string()}
		limit := d.uvarint()
		if limit > kv.MaxTouchedKeys {
			d.fail()
		}
		op.Limit = int(limit)
		if flags&opQuery != 0 {
			op.Query = d.query()
		}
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
	if flags&opLease != 0 {
		if op.Lease = d.lease(); op.Lease == 0 {
			d.fail()
		}
	}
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
	t.wanted, t.floor = b.wanted, f.metadata.floor
	res, err := t.run(&tx)
	if err == nil {
		err = b.checkQuotas(t)
	}
	if err == nil {
		err = t.checkLeases()
	}
	if err == nil && b.once {
		err = b.checkResultFits(t.ops, t.returned+uint64(t.items)*resultItemBytes)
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
	writeTxn(&b, &t)
	return strings.TrimPrefix(b.String(), " ")
}

func writeTxn(b *strings.Builder, t *kv.Txn) {
	for _, c := range t.If {
		keys := fmt.Sprintf("%q", c.Key)
		if c.Range != nil {
			keys = fmt.Sprintf("from %q to %q", c.Range.Start, c.Range.End)
		}
		fmt.Fprintf(b, " if %s target %d comparison %d %d %s", keys, c.Target, c.Op, c.Number, preview(c.Value))
	}
	for i, ops := range [][]kv.Op{t.Then, t.Else} {
		if i > 0 && len(ops) > 0 {
			b.WriteString(" else")
		}
		for j := range ops {
			writeOp(b, &ops[j])
		}
	}
}

func writeOp(b *strings.Builder, o *kv.Op) {
	switch {
	case o.Txn != nil:
		b.WriteString(" txn (")
		writeTxn(b, o.Txn)
		b.WriteString(" )")
	case isRange(o.Kind):
		fmt.Fprintf(b, " %v from %q to %q", o.Kind, o.Range.Start, o.Range.End)
	case o.KeepValue:
		fmt.Fprintf(b, " %v %q keeping the value", o.Kind, o.Key)
	case o.Kind == kv.OpPut || o.Kind == kv.OpAppend:
		fmt.Fprintf(b, " %v %q %s", o.Kind, o.Key, preview(o.Value))
	case o.Kind == kv.OpIncr:
		fmt.Fprintf(b, " %v %q by %d", o.Kind, o.Key, o.By)
	default:
		fmt.Fprintf(b, " %v %q", o.Kind, o.Key)
	}
	switch {
	case o.Query != nil:
		fmt.Fprintf(b, " query %+v", *o.Query)
	case o.Lease != 0:
		fmt.Fprintf(b, " lease %v", o.Lease)
	case o.KeepLease:
		b.WriteString(" keeping the lease")
	}
}
