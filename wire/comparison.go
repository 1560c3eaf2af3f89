package wire

import (
	"errors"
	"strconv"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/settkv/sett/kv"
)

// comparison maps the name of a comparison to its operand, as in {"ge": 5}. A bare operand is short for "eq".
type comparison[T any] map[string]T

// UnmarshalJSONFrom implements json.UnmarshalerFrom.
func (c *comparison[T]) UnmarshalJSONFrom(dec *jsontext.Decoder) error {
	if dec.PeekKind() == jsontext.KindBeginObject {
		return json.UnmarshalDecode(dec, (*map[string]T)(c))
	}
	var operand T
	err := json.UnmarshalDecode(dec, &operand)
	*c = comparison[T]{comparisons[kv.CmpEqual]: operand}
	return err
}

// valueOperand is the operand of a condition on a value: text, or an integer if text is nil.
type valueOperand struct {
	text    text
	integer int64
}

// errNoInteger does not advise quotes, because "9" is greater than "10".
var errNoInteger = errors.New("a value compares with whole numbers of 64 bits, without fraction or exponent; " +
	"store amounts in a smaller unit, such as cents")

// UnmarshalJSONFrom implements json.UnmarshalerFrom.
func (v *valueOperand) UnmarshalJSONFrom(dec *jsontext.Decoder) error {
	if dec.PeekKind() != jsontext.KindNumber {
		return v.text.UnmarshalJSONFrom(dec)
	}
	raw, err := dec.ReadValue()
	if err != nil {
		return err
	}
	v.integer, err = strconv.ParseInt(string(raw), 10, 64)
	if err != nil {
		return errNoInteger
	}
	return nil
}

// MarshalJSONTo implements json.MarshalerTo.
func (v valueOperand) MarshalJSONTo(enc *jsontext.Encoder) error {
	if v.text != nil {
		return v.text.MarshalJSONTo(enc)
	}
	return enc.WriteToken(jsontext.Int(v.integer))
}

func (v valueOperand) cond() kv.Cond {
	if v.text != nil {
		return kv.Cond{Value: v.text}
	}
	return kv.Cond{Target: kv.CondInteger, Number: uint64(v.integer)}
}
