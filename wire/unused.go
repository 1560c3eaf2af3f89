package wire

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/settkv/sett/kv"
)

// opFields has the fields of kv.Op that the JSON form of each kind carries.
var opFields = map[kv.OpKind][]string{
	kv.OpPut:         {"Key", "Value", "ContentType", "TTL", "Lease", "KeepValue", "KeepLease"},
	kv.OpDelete:      {"Key"},
	kv.OpIncr:        {"Key", "By", "Counter"},
	kv.OpAppend:      {"Key", "Value"},
	kv.OpTouch:       {"Key", "TTL"},
	kv.OpGet:         {"Key"},
	kv.OpRange:       {"Range", "Limit", "Reverse", "KeysOnly", "Query"},
	kv.OpDeleteRange: {"Range"},
	kv.OpTxn:         {"Txn"},
	kv.OpEnqueue:     {"Key", "Value", "ContentType", "TTL", "Delay"},
}

// checkOpFields rejects an operation with a field that its JSON form would drop.
func checkOpFields(op *kv.Op) error {
	used, known := opFields[op.Kind]
	if !known {
		return nil // the caller rejects the kind
	}
	v := reflect.ValueOf(op).Elem()
	for i := range v.NumField() {
		if f := v.Field(i); f.IsZero() || f.Kind() == reflect.Slice && f.Len() == 0 {
			continue
		}
		if name := v.Type().Field(i).Name; name != "Kind" && !slices.Contains(used, name) {
			return fmt.Errorf("its Kind does not use the field %s; it takes %s", name, strings.Join(used, ", "))
		}
	}
	if t := op.Txn; t != nil && (t.Once != kv.Idempotency{} || t.Patient) {
		return errors.New("a nested transaction does not use the fields Once and Patient")
	}
	return nil
}

// checkCondFields rejects a condition with a field that its JSON form would drop.
func checkCondFields(c *kv.Cond) error {
	switch {
	case c.Range != nil && c.Key != "":
		return errors.New("it has a Key and a Range; give one of them")
	case c.Target == kv.CondValue && c.Number != 0:
		return errors.New("CondValue does not use the field Number; kv.CompareInteger compares with a number")
	case c.Target != kv.CondValue && len(c.Value) > 0:
		return errors.New("only CondValue uses the field Value; the other targets take Number")
	}
	return nil
}
