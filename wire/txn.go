package wire

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
)

// These types are the JSON forms of the parts of a transaction, for parsing and writing.
type (
	// txnForm is a transaction. ParseTxn and MarshalTxn convert its parts.
	txnForm struct {
		If   []kv.Cond `json:"if"`
		Then []kv.Op   `json:"then"`
		Else []kv.Op   `json:"else"`
	}
	// opForm is an operation. Exactly one field is set.
	opForm struct {
		Put    *putForm    `json:"put,omitzero"`
		Get    *keyForm    `json:"get,omitzero"`
		Range  *scanForm   `json:"range,omitzero"`
		Delete *deleteForm `json:"delete,omitzero"`
		Incr   *incrForm   `json:"incr,omitzero"`
		Append *pairForm   `json:"append,omitzero"`
		Touch  *touchForm  `json:"touch,omitzero"`
		Txn    *txnForm    `json:"txn,omitzero"`

		Enqueue *enqueueForm `json:"enqueue,omitzero"`
	}
	putForm struct {
		pairForm
		ContentType string  `json:"content_type,omitzero"`
		TTL         TTL     `json:"ttl,omitzero"`
		Lease       LeaseID `json:"lease,omitzero"`
		KeepValue   bool    `json:"keep_value,omitzero"`
		KeepLease   bool    `json:"keep_lease,omitzero"`
	}
	incrForm struct {
		keyForm
		By  *int64 `json:"by,omitzero"`
		Min *int64 `json:"min,omitzero"`
		Max *int64 `json:"max,omitzero"`
		TTL TTL    `json:"ttl,omitzero"`
	}
	touchForm struct {
		keyForm
		TTL TTL `json:"ttl,omitzero"`
	}
	scanForm struct {
		rangeForm
		Limit    *int `json:"limit,omitzero"`
		Reverse  bool `json:"reverse,omitzero"`
		KeysOnly bool `json:"keys_only,omitzero"`
		queryForm
	}
	// queryForm is a kv.Query.
	queryForm struct {
		Revision          kv.Revision `json:"revision,omitzero"`
		SortBy            sortTarget  `json:"sort,omitzero"`
		MinModRevision    kv.Revision `json:"min_mod_revision,omitzero"`
		MaxModRevision    kv.Revision `json:"max_mod_revision,omitzero"`
		MinCreateRevision kv.Revision `json:"min_create_revision,omitzero"`
		MaxCreateRevision kv.Revision `json:"max_create_revision,omitzero"`
		Count             bool        `json:"count,omitzero"`
		CountOnly         bool        `json:"count_only,omitzero"`
	}
	deleteForm struct {
		keyForm
		rangeForm
		All bool `json:"all,omitzero"`
	}
	// rangeForm describes a range by a prefix, or by its start and end.
	rangeForm struct {
		Prefix       text `json:"prefix,omitzero"`
		PrefixBase64 blob `json:"prefix_base64,omitzero"`
		Start        text `json:"start,omitzero"`
		StartBase64  blob `json:"start_base64,omitzero"`
		End          text `json:"end,omitzero"`
		EndBase64    blob `json:"end_base64,omitzero"`
	}

	// condForm is a condition. It has a key or a range, and exactly one comparison, such as {"mod_revision": {"eq": 5}}.
	condForm struct {
		keyForm
		rangeForm
		ModRevision    comparison[uint64]       `json:"mod_revision,omitzero"`
		CreateRevision comparison[uint64]       `json:"create_revision,omitzero"`
		Version        comparison[uint64]       `json:"version,omitzero"`
		Value          comparison[valueOperand] `json:"value,omitzero"`
		ValueBase64    comparison[blob]         `json:"value_base64,omitzero"`
		Exists         *bool                    `json:"exists,omitzero"`
		Lease          comparison[LeaseID]      `json:"lease,omitzero"`
		// Fence is short for a create revision that is equal to it.
		Fence *uint64 `json:"fence,omitzero"`
	}
)

// comparisons holds the JSON name of each comparison. The index is its kv.CondOp.
var comparisons = []string{kv.CmpEqual: "eq", kv.CmpNotEqual: "ne", kv.CmpLess: "lt", kv.CmpGreater: "gt", kv.CmpLessEqual: "le", kv.CmpGreaterEqual: "ge"}

// sortTarget is a kv.SortTarget. In JSON it is one of sortTargets.
type sortTarget kv.SortTarget

var sortTargets = []string{
	kv.SortKey: "key", kv.SortVersion: "version", kv.SortCreateRevision: "create_revision", kv.SortModRevision: "mod_revision", kv.SortValue: "value",
}

var errSort = errors.New("a range is sorted by key, version, create_revision, mod_revision or value")

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *sortTarget) UnmarshalText(name []byte) error {
	i := slices.Index(sortTargets, input.Word(string(name)))
	if i < 0 {
		return errSort
	}
	*s = sortTarget(i)
	return nil
}

// MarshalText implements encoding.TextMarshaler.
func (s sortTarget) MarshalText() ([]byte, error) {
	if int(s) >= len(sortTargets) {
		return nil, errSort
	}
	return []byte(sortTargets[s]), nil
}

// DefaultLimit is the maximum number of results of a range without a limit.
const DefaultLimit = 1000

// partBytes is the approximate memory that a condition or an operation needs in addition to its keys and
// values.
const partBytes = 512

// ParseTxn parses the body of a transaction and checks it against the limits. It calls grow before it allocates
// memory for more conditions and operations. If grow fails, ParseTxn returns that error.
func ParseTxn(body []byte, limits kv.ClusterSettings, grow func(bytes int64) error) (kv.Txn, error) {
	parts := 0
	count := func(dec *jsontext.Decoder) error {
		const atOnce = 64
		if dec.StackDepth() > 3*kv.MaxTxnDepth { // each level has an operation, a transaction and a list
			return badBody("has more than %d levels of transactions", kv.MaxTxnDepth)
		}
		parts++
		if err := kv.CheckParts(parts); err != nil || parts%atOnce != 1 {
			return err
		}
		return grow(atOnce * partBytes)
	}
	checkOp := func(op *kv.Op) error {
		query := op.Query // with it, CheckOp would accept any limit and any bounds
		op.Query = nil
		defer func() { op.Query = query }()
		return limits.CheckOp(op)
	}
	var t txnForm
	err := parse(body, &t, json.JoinUnmarshalers(nullRule(body), eachAs(count, (*condForm).cond, limits.CheckCond), eachAs(count, (*opForm).op, checkOp)))
	return t.txn(), err
}

func (f *txnForm) txn() kv.Txn { return kv.Txn{If: f.If, Then: f.Then, Else: f.Else} }

// MarshalJSONTo implements json.MarshalerTo.
func (f *txnForm) MarshalJSONTo(enc *jsontext.Encoder) error {
	body, err := MarshalTxn(f.txn())
	if err != nil {
		return err
	}
	return enc.WriteValue(body)
}

// eachAs parses each T by parsing its JSON form F and converting it with value. It calls before first, and check last.
func eachAs[T, F any](before func(*jsontext.Decoder) error, value func(*F) (T, error), check func(*T) error) *json.Unmarshalers {
	return json.UnmarshalFromFunc(func(dec *jsontext.Decoder, to *T) error {
		var f F
		err := before(dec)
		if err == nil {
			err = json.UnmarshalDecode(dec, &f)
		}
		if err == nil {
			*to, err = value(&f)
		}
		if err == nil {
			err = needsPlace(check(to))
		}
		return err
	})
}

// MarshalTxn returns the body of a transaction. It fails if the API has no form for an operation or condition, or
// if one has a field that it does not use.
func MarshalTxn(t kv.Txn) ([]byte, error) {
	conds, badIf := forms("condition", t.If, newCondForm)
	then, badThen := forms("operation", t.Then, newOpForm)
	otherwise, badElse := forms("operation", t.Else, newOpForm)
	if err := cmp.Or(badIf, badThen, badElse); err != nil {
		return nil, err
	}
	return Marshal(struct {
		If   []*condForm `json:"if,omitempty"`
		Then []*opForm   `json:"then,omitempty"`
		Else []*opForm   `json:"else,omitempty"`
	}{conds, then, otherwise})
}

func forms[T, F any](what string, list []T, form func(*T) (*F, error)) ([]*F, error) {
	fs := make([]*F, len(list))
	for i := range list {
		var err error
		if fs[i], err = form(&list[i]); err != nil {
			return nil, kv.NotApplied(kv.CodeInvalidArgument, "%s %d: %v", what, i+1, err)
		}
	}
	return fs, nil
}

func newOpForm(op *kv.Op) (*opForm, error) {
	if op.Previous {
		return nil, errors.New("previous values are not part of a transaction's response; get the key in an operation before")
	}
	if err := checkOpFields(op); err != nil {
		return nil, err
	}
	key := newKeyForm(op.Key)
	switch op.Kind {
	case kv.OpPut:
		pair := newPairForm(op.Key, op.Value, splitOperand)
		f := &putForm{pair, op.ContentType, TTL(op.TTL), LeaseID(op.Lease), op.KeepValue, op.KeepLease}
		if op.KeepValue && len(op.Value) == 0 {
			f.Value = nil
		}
		return &opForm{Put: f}, nil
	case kv.OpTxn:
		if op.Txn == nil {
			return nil, errors.New("an OpTxn needs its Txn")
		}
		return &opForm{Txn: &txnForm{op.Txn.If, op.Txn.Then, op.Txn.Else}}, nil
	case kv.OpAppend:
		return &opForm{Append: new(newPairForm(op.Key, op.Value, splitOperand))}, nil
	case kv.OpEnqueue:
		return &opForm{Enqueue: newEnqueueForm(op)}, nil
	case kv.OpTouch:
		return &opForm{Touch: &touchForm{key, TTL(op.TTL)}}, nil
	case kv.OpIncr:
		c := cmp.Or(op.Counter, &kv.Counter{})
		return &opForm{Incr: &incrForm{key, &op.By, c.Min, c.Max, TTL(c.TTL)}}, nil
	case kv.OpGet:
		return &opForm{Get: &key}, nil
	case kv.OpDelete:
		return &opForm{Delete: &deleteForm{keyForm: key}}, nil
	case kv.OpRange:
		f := &scanForm{rangeForm: newRangeForm(op.Range), Reverse: op.Reverse, KeysOnly: op.KeysOnly}
		if op.Limit != 0 {
			f.Limit = &op.Limit
		}
		if q := op.Query; q != nil {
			f.queryForm = queryForm{q.Revision, sortTarget(q.SortBy), q.MinModRevision, q.MaxModRevision, q.MinCreateRevision, q.MaxCreateRevision, q.Count, q.CountOnly}
		}
		return &opForm{Range: f}, nil
	case kv.OpDeleteRange:
		if op.Range == kv.AllKeys { // nodes of every version take this form
			return &opForm{Delete: &deleteForm{rangeForm: newRangeForm(kv.Range{Start: kv.FirstKey})}}, nil
		}
		return &opForm{Delete: &deleteForm{rangeForm: newRangeForm(op.Range)}}, nil
	}
	return nil, fmt.Errorf("no such kind of operation: %d", op.Kind)
}

// op converts f to an operation.
func (f *opForm) op() (op kv.Op, err error) {
	given := 0
	for _, set := range []bool{
		f.Put != nil, f.Get != nil, f.Range != nil, f.Delete != nil, f.Incr != nil, f.Append != nil, f.Touch != nil,
		f.Txn != nil, f.Enqueue != nil,
	} {
		if set {
			given++
		}
	}
	switch {
	case given != 1:
		return op, errors.New("an operation is one of put, get, range, delete, incr, append, touch, enqueue and txn")
	case f.Put != nil:
		return f.Put.op()
	case f.Enqueue != nil:
		return f.Enqueue.op()
	case f.Txn != nil:
		op.Kind, op.Txn = kv.OpTxn, new(f.Txn.txn())
	case f.Append != nil:
		op.Kind = kv.OpAppend
		op.Key, op.Value, err = f.Append.pair()
	case f.Get != nil:
		op.Kind = kv.OpGet
		op.Key, err = f.Get.key()
	case f.Incr != nil:
		return f.Incr.op()
	case f.Touch != nil:
		op.Kind, op.TTL = kv.OpTouch, time.Duration(f.Touch.TTL)
		if op.TTL == 0 {
			return op, errors.New(`touch needs a ttl, for example {"key": "a", "ttl": "30s"}`)
		}
		op.Key, err = f.Touch.key()
	case f.Range != nil:
		return f.Range.op()
	default:
		return f.Delete.op()
	}
	return op, err
}

func (f *deleteForm) op() (op kv.Op, err error) {
	r, ranged, err := f.bounds()
	keyed := f.Key != nil || f.KeyBase64 != nil
	empty := func(bound []byte) bool { return bound != nil && len(bound) == 0 }
	switch {
	case err != nil:
		return op, err
	case f.All && (keyed || ranged) || !f.All && keyed == ranged:
		return op, errors.New(`delete takes either a key or a range: a prefix, start and end, or "all":true`)
	case slices.ContainsFunc([][]byte{f.Prefix, f.PrefixBase64, f.Start, f.StartBase64, f.End, f.EndBase64}, empty):
		return op, errors.New(`a prefix or a bound of delete is empty (is a variable unset?); ` +
			`leave a bound out to have none, or give "all":true to delete all keys`)
	case keyed:
		op.Kind = kv.OpDelete
		op.Key, err = f.key()
		return op, err
	}
	return kv.Op{Kind: kv.OpDeleteRange, Range: r}, nil
}

func (f *putForm) op() (op kv.Op, err error) {
	op = kv.Op{Kind: kv.OpPut, ContentType: f.ContentType, TTL: time.Duration(f.TTL), Lease: kv.LeaseID(f.Lease), KeepValue: f.KeepValue, KeepLease: f.KeepLease}
	switch {
	case !f.KeepValue:
		op.Key, op.Value, err = f.pair()
	case f.Value != nil || f.ValueBase64 != nil:
		err = errors.New("a put has a value or keep_value, not both")
	default:
		op.Key, err = f.key()
	}
	return op, err
}

func (f *incrForm) op() (op kv.Op, err error) {
	op = kv.Op{Kind: kv.OpIncr, By: 1}
	if f.By != nil {
		op.By = *f.By
	}
	if c := (kv.Counter{Min: f.Min, Max: f.Max, TTL: time.Duration(f.TTL)}); c != (kv.Counter{}) {
		op.Counter = &c
	}
	op.Key, err = f.key()
	return op, err
}

func (f *scanForm) op() (op kv.Op, err error) {
	op = kv.Op{Kind: kv.OpRange, Limit: DefaultLimit, Reverse: f.Reverse, KeysOnly: f.KeysOnly}
	if f.Limit != nil {
		op.Limit = *f.Limit
	}
	if f.queryForm != (queryForm{}) {
		op.Query = &kv.Query{
			Revision: f.Revision, SortBy: kv.SortTarget(f.SortBy), Count: f.Count, CountOnly: f.CountOnly,
			MinModRevision: f.MinModRevision, MaxModRevision: f.MaxModRevision, MinCreateRevision: f.MinCreateRevision, MaxCreateRevision: f.MaxCreateRevision,
		}
	}
	op.Range, _, err = f.bounds()
	return op, err
}

func newKeyForm(key string) (f keyForm) {
	f.Key, f.KeyBase64 = split(key)
	return f
}

func newPairForm(key string, value []byte, splitValue func([]byte) (text, blob)) (f pairForm) {
	f.keyForm = newKeyForm(key)
	f.Value, f.ValueBase64 = splitValue(value)
	return f
}

func (f *keyForm) key() (string, error) {
	key, err := join(f.Key, f.KeyBase64)
	if err == nil && key == nil {
		err = errors.New("it needs a key, or a key_base64")
	}
	return string(key), err
}

func (f *pairForm) pair() (key string, v []byte, err error) {
	if key, err = f.key(); err != nil {
		return "", nil, err
	}
	v, err = join(f.Value, f.ValueBase64)
	if err == nil && v == nil {
		err = errors.New("it needs a value, or a value_base64")
	}
	return key, v, err
}

func newRangeForm(r kv.Range) (f rangeForm) {
	r = r.Short()
	if prefix, ok := r.Prefix(); ok {
		f.Prefix, f.PrefixBase64 = split(prefix)
		return f
	}
	if r.Start != "" {
		f.Start, f.StartBase64 = split(r.Start)
	}
	if r.End != "" {
		f.End, f.EndBase64 = split(r.End)
	}
	return f
}

// bounds converts f to a range. If f has no bounds, given is false and the range contains all keys.
func (f *rangeForm) bounds() (r kv.Range, given bool, err error) {
	prefix, err1 := join(f.Prefix, f.PrefixBase64)
	start, err2 := join(f.Start, f.StartBase64)
	end, err3 := join(f.End, f.EndBase64)
	r = kv.Range{Start: string(start), End: string(end)}
	switch bounded := start != nil || end != nil; {
	case err1 != nil || err2 != nil || err3 != nil:
		return r, true, errTwice
	case prefix == nil:
		return r, bounded, nil
	case bounded:
		return r, true, errors.New("prefix does not go with start and end; give one or the other")
	}
	return kv.PrefixRange(string(prefix)), true, nil
}

func newCondForm(c *kv.Cond) (*condForm, error) {
	if err := checkCondFields(c); err != nil {
		return nil, err
	}
	f := &condForm{keyForm: newKeyForm(c.Key)}
	if c.Range != nil {
		f = &condForm{rangeForm: newRangeForm(*c.Range)}
	}
	if c.Op == 0 || int(c.Op) >= len(comparisons) {
		return nil, fmt.Errorf("no such comparison: %d", c.Op)
	}
	name := comparisons[c.Op]
	number := comparison[uint64]{name: c.Number}
	switch c.Target {
	case kv.CondModRevision:
		f.ModRevision = number
	case kv.CondCreateRevision:
		f.CreateRevision = number
	case kv.CondVersion:
		f.Version = number
	case kv.CondLease:
		f.Lease = comparison[LeaseID]{name: LeaseID(c.Number)}
	case kv.CondExists:
		f.Exists = new(c.Number == 1)
		if c.Op != kv.CmpEqual || c.Number > 1 {
			return nil, errors.New("existence is compared with CmpEqual, to 1 or 0")
		}
	case kv.CondInteger:
		f.Value = comparison[valueOperand]{name: {integer: int64(c.Number)}}
	case kv.CondValue:
		if t, b := splitOperand(c.Value); t != nil {
			f.Value = comparison[valueOperand]{name: {text: t}}
		} else {
			f.ValueBase64 = comparison[blob]{name: b}
		}
	default:
		return nil, fmt.Errorf("no such target: %d", c.Target)
	}
	return f, nil
}

// compared appends the condition that m describes, unless m is nil. Its Op is 0 unless m has exactly one known comparison.
func compared[T any](list []kv.Cond, target kv.CondTarget, m comparison[T], operand func(T) kv.Cond) []kv.Cond {
	if m == nil {
		return list
	}
	var c kv.Cond
	for name, v := range m {
		c = operand(v)
		if len(m) == 1 {
			c.Op = kv.CondOp(max(0, slices.Index(comparisons, name)))
		}
	}
	c.Target = cmp.Or(c.Target, target)
	return append(list, c)
}

// comparison converts f to a condition without its key.
func (f *condForm) comparison() (c kv.Cond, err error) {
	number := func(n uint64) kv.Cond { return kv.Cond{Number: n} }
	list := compared(nil, kv.CondModRevision, f.ModRevision, number)
	list = compared(list, kv.CondCreateRevision, f.CreateRevision, number)
	list = compared(list, kv.CondVersion, f.Version, number)
	list = compared(list, kv.CondLease, f.Lease, func(id LeaseID) kv.Cond { return number(uint64(id)) })
	list = compared(list, kv.CondValue, f.Value, valueOperand.cond)
	list = compared(list, kv.CondValue, f.ValueBase64, func(v blob) kv.Cond { return kv.Cond{Value: v} })
	if f.Exists != nil {
		c = kv.Cond{Target: kv.CondExists, Op: kv.CmpEqual}
		if *f.Exists {
			c.Number = 1
		}
		list = append(list, c)
	}
	if f.Fence != nil {
		list = append(list, kv.Claim{Fence: kv.Revision(*f.Fence)}.Held())
	}
	switch {
	case f.Value != nil && f.ValueBase64 != nil:
		return c, errTwice
	case len(list) != 1:
		return c, errors.New("a condition compares one thing: mod_revision, create_revision, version, value, lease, fence or exists; give several conditions for several")
	case list[0].Op == 0:
		return c, errors.New("it takes one comparison: eq, ne, lt, gt, le or ge")
	case f.Fence != nil && *f.Fence == 0: // the condition would hold for a lock that is not held
		return c, errors.New("a fence is not 0; copy it from the response that granted the lock")
	}
	return list[0], nil
}

// cond converts f to a condition.
func (f *condForm) cond() (kv.Cond, error) {
	c, badComparison := f.comparison()
	r, ranged, err := f.bounds()
	switch err = cmp.Or(badComparison, err); {
	case err != nil:
	case !ranged:
		c.Key, err = f.key()
	case f.Key != nil || f.KeyBase64 != nil:
		err = errors.New("a condition takes either a key or a range: a prefix, or start and end")
	default:
		c.Range = &r
	}
	return c, err
}
