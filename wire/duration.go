package wire

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/settkv/sett/kv"
)

// ParseTTL parses the time to live of a key. It rounds up to a millisecond, the resolution of the cluster's
// clock, so that a key never expires early.
func ParseTTL(v string) (time.Duration, error) {
	d, err := kv.ParseDuration(v)
	if err != nil && (v == "" || strings.Trim(v, "0123456789") != "") {
		return 0, fmt.Errorf("%s is neither a duration such as 30s or 1h30m nor a number of seconds", Quote(v))
	}
	if err != nil || kv.CheckTTL(d) != nil {
		return 0, fmt.Errorf("%s is not between %s and %s", Quote(v), kv.FormatDuration(kv.MinTTL), kv.FormatDuration(kv.MaxTTL))
	}
	return (d + time.Millisecond - 1).Truncate(time.Millisecond), nil
}

// TTL is a time to live. In JSON it is a duration as a string, or a number of seconds.
type TTL time.Duration

// UnmarshalJSONFrom implements json.UnmarshalerFrom.
func (t *TTL) UnmarshalJSONFrom(dec *jsontext.Decoder) error {
	token, err := dec.ReadToken()
	if err != nil {
		return err
	}
	if k := token.Kind(); k != jsontext.KindString && k != jsontext.KindNumber {
		return errors.New(`it takes a duration such as "30s", or a number of seconds`)
	}
	d, err := ParseTTL(token.String())
	*t = TTL(d)
	return err
}

// MarshalJSONTo implements json.MarshalerTo.
func (t TTL) MarshalJSONTo(enc *jsontext.Encoder) error {
	return enc.WriteToken(jsontext.String(time.Duration(t).String()))
}
