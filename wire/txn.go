package wire

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/settkv/sett/kv"
)

// These types are the JSON forms of the parts of a transaction, for parsing and writing.
type (
	// opForm is an operation. Exactly one field is set.
	opForm struct {
		Put    *putForm    `json:"put,omitzero"`
		Get    *keyForm    `json:"get,omitzero"`
		Range  *scanForm   `json:"range,omitzero"`
		Delete *deleteForm `json:"delete,omitzero"`
		Incr   *incrForm   `json:"incr,omitzero"`
		Append *pairForm   `json:"append,omitzero"`
		Touch  *touchForm  `json:"touch,omitzero"`
	}
	putForm struct {
		pairForm
		ContentType string `json:"content_type,omitzero"`
		TTL         TTL    `json:"ttl,omitzero"`
	}
	incrForm struct {
		keyForm
		By *int64 `json:"by,omitzero"`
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
	}
	deleteForm struct {
		keyForm
		rangeForm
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

	// condForm is a condition. It has a key and exactly one comparison, such as {"mod_revision": {"eq": 5}}.
	condForm struct {
		keyForm
		ModRevision    map[string]uint64 `json:"mod_revision,omitzero"`
		CreateRevision map[string]uint64 `json:"create_revision,omitzero"`
		Version        map[string]uint64 `json:"version,omitzero"`
		Value          map[string]text   `json:"value,omitzero"`
		ValueBase64    map[string]blob   `json:"value_base64,omitzero"`
		Exists         *bool             `json:"exists,omitzero"`
	}
)

// comparisons holds the JSON name of each comparison. The index is its kv.CondOp.
var comparisons = []string{kv.CmpEqual: "eq", kv.CmpNotEqual: "ne", kv.CmpLess: "lt", kv.CmpGreater: "gt", kv.CmpLessEqual: "le", kv.CmpGreaterEqual: "ge"}

// DefaultLimit is the maximum number of results of a range without a limit.
const DefaultLimit = 1000

// partBytes is the approximate memory that a condition or an operation needs in addition to its keys and
// values.
const partBytes = 512

// ParseTxn parses the body of a transaction and checks it against the limits. It calls grow before it allocates
// memory for more conditions and operations. If grow fails, ParseTxn returns that error.
func ParseTxn(body []byte, limits kv.ClusterSettings, grow func(bytes int64) error) (kv.Txn, error) {
	parts := 0
	count := func() error {
		const atOnce = 64
		parts++
		if err := kv.CheckParts(parts); err != nil || parts%atOnce != 1 {
			return err
		}
		return grow(atOnce * partBytes)
	}
	var t struct {
		If   []kv.Cond `json:"if"`
		Then []kv.Op   `json:"then"`
		Else []kv.Op   `json:"else"`
	}
	nulls := nullRule(body)
	err := parse(body, &t, json.JoinUnmarshalers(nulls,
		eachAs(count, nulls, (*condForm).cond, limits.CheckCond), eachAs(count, nulls, (*opForm).op, limits.CheckOp)))
	return kv.Txn{If: t.If, Then: t.Then, Else: t.Else}, err
}

// eachAs parses each T by parsing its JSON form F and converting it with value. It calls before first, and check last.
func eachAs[T, F any](before func() error, nulls *json.Unmarshalers, value func(*F) (T, error), check func(*T) error) *json.Unmarshalers {
	rules := json.WithUnmarshalers(nulls) // only the rule for null: F contains no T
	return json.UnmarshalFromFunc(func(dec *jsontext.Decoder, to *T) error {
		var f F
		err := before()
		if err == nil {
			err = json.UnmarshalDecode(dec, &f, rules)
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

// MarshalTxn returns the body of a transaction. It fails if the API has no form for an operation or condition.
func MarshalTxn(t kv.Txn) ([]byte, error) {
	conds, err := forms("condition", t.If, newCondForm)
	if err != nil {
		return nil, err
	}
	then, err := forms("operation", t.Then, newOpForm)
	if err != nil {
		return nil, err
	}
	otherwise, err := forms("operation", t.Else, newOpForm)
	if err != nil {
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
	key := newKeyForm(op.Key)
	switch op.Kind {
	case kv.OpPut:
		return &opForm{Put: &putForm{newPairForm(op.Key, op.Value), op.ContentType, TTL(op.TTL)}}, nil
	case kv.OpAppend:
		return &opForm{Append: new(newPairForm(op.Key, op.Value))}, nil
	case kv.OpTouch:
		return &opForm{Touch: &touchForm{key, TTL(op.TTL)}}, nil
	case kv.OpIncr:
		return &opForm{Incr: &incrForm{key, &op.By}}, nil
	case kv.OpGet:
		return &opForm{Get: &key}, nil
	case kv.OpDelete:
		return &opForm{Delete: &deleteForm{keyForm: key}}, nil
	case kv.OpRange:
		f := &scanForm{rangeForm: newRangeForm(op.Range), Reverse: op.Reverse, KeysOnly: op.KeysOnly}
		if op.Limit != 0 {
			f.Limit = &op.Limit
		}
		return &opForm{Range: f}, nil
	case kv.OpDeleteRange:
		if op.Limit != 0 {
			return nil, errors.New("a range is deleted whole: Limit is 0")
		}
		return &opForm{Delete: &deleteForm{rangeForm: newRangeForm(op.Range)}}, nil
	}
	return nil, fmt.Errorf("no such kind of operation: %d", op.Kind)
}

// op converts f to an operation.
func (f *opForm) op() (op kv.Op, err error) {
	given := 0
	for _, set := range []bool{f.Put != nil, f.Get != nil, f.Range != nil, f.Delete != nil, f.Incr != nil, f.Append != nil, f.Touch != nil} {
		if set {
			given++
		}
	}
	if given != 1 {
		return op, errors.New("an operation is one of put, get, range, delete, incr, append and touch")
	}
	switch {
	case f.Put != nil:
		op.Kind, op.ContentType, op.TTL = kv.OpPut, f.Put.ContentType, time.Duration(f.Put.TTL)
		op.Key, op.Value, err = f.Put.pair()
	case f.Append != nil:
		op.Kind = kv.OpAppend
		op.Key, op.Value, err = f.Append.pair()
	case f.Get != nil:
		op.Kind = kv.OpGet
		op.Key, err = f.Get.key()
	case f.Incr != nil:
		if op.Kind, op.By = kv.OpIncr, 1; f.Incr.By != nil {
			op.By = *f.Incr.By
		}
		op.Key, err = f.Incr.key()
	case f.Touch != nil:
		if op.Kind, op.TTL = kv.OpTouch, time.Duration(f.Touch.TTL); op.TTL == 0 {
			return op, errors.New(`touch needs a ttl, for example {"key": "a", "ttl": "30s"}`)
		}
		op.Key, err = f.Touch.key()
	case f.Range != nil:
		if op.Limit = DefaultLimit; f.Range.Limit != nil {
			op.Limit = *f.Range.Limit
		}
		op.Kind, op.Reverse, op.KeysOnly = kv.OpRange, f.Range.Reverse, f.Range.KeysOnly
		op.Range, _, err = f.Range.bounds()
	default:
		var ranged bool
		op.Kind = kv.OpDeleteRange
		op.Range, ranged, err = f.Delete.bounds()
		switch keyed := f.Delete.Key != nil || f.Delete.KeyBase64 != nil; {
		case err != nil:
		case keyed == ranged:
			err = errors.New("delete takes either a key or a range: a prefix, or start and end")
		case keyed:
			op = kv.Op{Kind: kv.OpDelete}
			op.Key, err = f.Delete.key()
		}
	}
	return op, err
}

func newKeyForm(key string) (f keyForm) {
	f.Key, f.KeyBase64 = split(key)
	return f
}

func newPairForm(key string, value []byte) (f pairForm) {
	f.keyForm = newKeyForm(key)
	f.Value, f.ValueBase64 = split(value)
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
	f := &condForm{keyForm: newKeyForm(c.Key)}
	if c.Op == 0 || int(c.Op) >= len(comparisons) {
		return nil, fmt.Errorf("no such comparison: %d", c.Op)
	}
	number := map[string]uint64{comparisons[c.Op]: c.Number}
	switch c.Target {
	case kv.CondModRevision:
		f.ModRevision = number
	case kv.CondCreateRevision:
		f.CreateRevision = number
	case kv.CondVersion:
		f.Version = number
	case kv.CondExists:
		exists := c.Number == 1
		if f.Exists = &exists; c.Op != kv.CmpEqual || c.Number > 1 {
			return nil, errors.New("existence is compared with CmpEqual, to 1 or 0")
		}
	case kv.CondValue:
		if c.Op != kv.CmpEqual {
			return nil, errors.New("a value is compared with CmpEqual")
		}
		if t, b := split(c.Value); t != nil {
			f.Value = map[string]text{"eq": t}
		} else {
			f.ValueBase64 = map[string]blob{"eq": b}
		}
	default:
		return nil, fmt.Errorf("no such target: %d", c.Target)
	}
	return f, nil
}

// cond converts f to a condition.
func (f *condForm) cond() (c kv.Cond, err error) {
	targets := 0
	for target, number := range [...]map[string]uint64{kv.CondModRevision: f.ModRevision, kv.CondCreateRevision: f.CreateRevision, kv.CondVersion: f.Version} {
		if number == nil {
			continue
		}
		targets++
		c.Target = kv.CondTarget(target)
		for name, n := range number {
			c.Op, c.Number = kv.CondOp(max(0, slices.Index(comparisons, name))), n
		}
		if c.Op == 0 || len(number) != 1 {
			return c, errors.New("it takes one comparison: eq, ne, lt, gt, le or ge")
		}
	}
	if f.Exists != nil {
		targets++
		if c.Target, c.Op = kv.CondExists, kv.CmpEqual; *f.Exists {
			c.Number = 1
		}
	}
	if f.Value != nil || f.ValueBase64 != nil {
		targets++
		c.Target, c.Op = kv.CondValue, kv.CmpEqual
		if c.Value, err = join(f.Value["eq"], f.ValueBase64["eq"]); err != nil {
			return c, err
		}
		if c.Value == nil || len(f.Value)+len(f.ValueBase64) != 1 {
			return c, errors.New(`a value is compared with "eq" only`)
		}
	}
	if targets != 1 {
		return c, errors.New("a condition compares one thing: mod_revision, create_revision, version, value or exists; give several conditions for several")
	}
	c.Key, err = f.key()
	return c, err
}
