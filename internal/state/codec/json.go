package codec

import (
	"cmp"
	"encoding/json"
	"fmt"

	"github.com/settkv/sett/kv"
)

// EncodeJSON encodes a value whose fields all have JSON names.
func EncodeJSON(v any) []byte {
	b, err := json.Marshal(v)
	if err != nil {
		panic(fmt.Sprintf("encode %T: %v", v, err)) // only our own plain structs come here
	}
	return b
}

// DecodeJSON decodes the output of EncodeJSON. A field that this version does not know is an error, because a node that
// ignored it would diverge from the others.
func DecodeJSON(b []byte, v any) error {
	err := kv.UnmarshalStrict(b, v)
	if err != nil && json.Valid(b) {
		return fmt.Errorf("%w: %w", kv.ErrUnknownVersion, err)
	}
	return err
}

// FromJSON decodes all unread bytes.
func FromJSON[T any](d *Decoder) (v T) {
	d.Err, d.Buf = cmp.Or(d.Err, DecodeJSON(d.Buf, &v)), nil
	return v
}
