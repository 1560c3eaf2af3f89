package wire

import (
	"errors"
	"fmt"
	"time"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/kv"
)

// ParseTTL parses the time to live of a key, and rounds it as kv.RoundTTL does.
func ParseTTL(v string) (time.Duration, error) {
	d, err := input.Duration(v)
	if err != nil && !errors.Is(err, input.ErrRange) {
		return 0, fmt.Errorf("%s: %w", Quote(v), err)
	}
	if err != nil || kv.CheckTTL(d) != nil {
		return 0, fmt.Errorf("%s is not between %s and %s", Quote(v), kv.FormatDuration(kv.MinTTL), kv.FormatDuration(kv.MaxTTL))
	}
	return kv.RoundTTL(d), nil
}

// TTL is a time to live. In JSON it is a duration as a string, or a number of seconds. "never" is 0.
type TTL time.Duration

// UnmarshalJSONFrom implements json.UnmarshalerFrom.
func (t *TTL) UnmarshalJSONFrom(dec *jsontext.Decoder) error {
	d, err := readScalar(dec, takesDuration, func(v string) (time.Duration, error) {
		if input.Off(v) {
			return 0, nil
		}
		return ParseTTL(v)
	})
	*t = TTL(d)
	return err
}

// MarshalJSONTo implements json.MarshalerTo.
func (t TTL) MarshalJSONTo(enc *jsontext.Encoder) error {
	return enc.WriteToken(jsontext.String(time.Duration(t).String()))
}
