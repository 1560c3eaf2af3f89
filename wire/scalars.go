package wire

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
)

// readScalar reads a JSON string or number, and parses its text into v. takes describes the value for an error.
func readScalar[T any](dec *jsontext.Decoder, v *T, takes string, parse func(string) (T, error)) error {
	token, err := dec.ReadToken()
	if err != nil {
		return err
	}
	if k := token.Kind(); k != jsontext.KindString && k != jsontext.KindNumber {
		return errors.New("it takes " + takes)
	}
	*v, err = parse(token.String())
	return err
}

// quoting returns parse with errors that name the text.
func quoting[T any](parse func(string) (T, error)) func(string) (T, error) {
	return func(s string) (T, error) {
		v, err := parse(s)
		if err != nil {
			err = fmt.Errorf("%s: %w", Quote(s), err)
		}
		return v, err
	}
}

const takesDuration = `a duration such as "30s", or a number of seconds`

// size is a number of bytes in a request: a number, or a string such as "8MiB".
type size uint64

// UnmarshalJSONFrom implements json.UnmarshalerFrom.
func (s *size) UnmarshalJSONFrom(dec *jsontext.Decoder) error {
	return readScalar(dec, (*uint64)(s), takesSize, quoting(parseSize))
}

// limit is a size whose 0 means no limit, so it may also be a word such as "none".
type limit uint64

// UnmarshalJSONFrom implements json.UnmarshalerFrom.
func (l *limit) UnmarshalJSONFrom(dec *jsontext.Decoder) error {
	return readScalar(dec, (*uint64)(l), takesSize, quoting(func(s string) (uint64, error) {
		if input.Off(s) {
			return 0, nil
		}
		return parseSize(s)
	}))
}

const takesSize = `a number of bytes, or a size such as "8MiB"`

// parseSize is input.Size for a field whose plain numbers may use all 64 bits.
func parseSize(s string) (uint64, error) {
	if n, err := input.Uint(s); err == nil {
		return n, nil
	}
	n, err := input.Size(s)
	return uint64(n), err
}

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
	return readScalar(dec, (*time.Duration)(t), takesDuration, func(v string) (time.Duration, error) {
		if input.Off(v) {
			return 0, nil
		}
		return ParseTTL(v)
	})
}

// MarshalJSONTo implements json.MarshalerTo.
func (t TTL) MarshalJSONTo(enc *jsontext.Encoder) error {
	return enc.WriteToken(jsontext.String(time.Duration(t).String()))
}

// ParseETag returns the revision in the ETag of a key, such as "42". It also accepts the tags that proxies make of it when
// they compress a response: W/"42" (nginx), and "42-gzip" or the same with br, zstd or deflate (Apache, Caddy).
func ParseETag(tag string) (kv.Revision, bool) {
	text, quoted := input.UnquoteETag(strings.TrimPrefix(tag, "W/"))
	n, err := strconv.ParseUint(text, 10, 64)
	if !quoted || err != nil || len(text) > 1 && text[0] == '0' {
		return 0, false
	}
	return kv.Revision(n), true
}
