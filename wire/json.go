package wire

import (
	"bytes"
	"encoding/base64"
	"errors"
	"io"
	"reflect"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
)

// Marshal returns the JSON of v. It replaces invalid UTF-8, which an error message may quote.
func Marshal(v any) ([]byte, error) { return json.Marshal(v, jsontext.AllowInvalidUTF8(true)) }

// Unmarshal parses a node's response into v, which may contain values of type kv.Item. It ignores unknown fields.
func Unmarshal(data []byte, v any) error { return json.Unmarshal(data, v, responses) }

var responses = json.WithUnmarshalers(json.UnmarshalFromFunc(readItem))

// Parse parses the JSON body of a request into v. It rejects unknown and duplicate fields and null. Fields that
// are missing in the body keep their values in v. The error is a *kv.Error that names the mistake and its
// place.
func Parse(body []byte, v any) error {
	if nullRule(body) != nil {
		return parse(body, v, timesButNoNull)
	}
	return parse(body, v, times)
}

var (
	// times reads a time as any program writes it, and not only in RFC 3339.
	times = json.UnmarshalFromFunc(func(dec *jsontext.Decoder, t *time.Time) error {
		return readScalar(dec, t, "a time", input.Instant)
	})
	timesButNoNull = json.JoinUnmarshalers(rejectNull, times)
)

func parse(body []byte, v any, rules *json.Unmarshalers) error {
	if err := checkFields(body); err != nil {
		return err
	}
	err := json.Unmarshal(body, v, json.RejectUnknownMembers(true), json.WithUnmarshalers(rules))
	switch {
	case err == nil:
		return nil
	case len(bytes.TrimSpace(body)) == 0:
		return badBody("is empty")
	}
	return explain(err, body)
}

// maxOpenFields bounds the fields of an object together with those of the objects around it. No valid request comes near it.
const maxOpenFields = 8192

// checkFields rejects a body with huge objects before it is parsed. The parser keeps the names of all open objects in maps to
// find duplicates, which takes many times their size.
func checkFields(body []byte) error {
	if len(body) <= maxOpenFields {
		return nil
	}
	open, outer := 0, []int(nil) // outer has the value of open at the start of each open object
	for c := range input.Structure(body) {
		switch {
		case c == '{':
			outer = append(outer, open)
		case c == '}' && len(outer) > 0:
			open, outer = outer[len(outer)-1], outer[:len(outer)-1]
		case c == ':':
			open++
		}
		if max(open, len(outer)) > maxOpenFields {
			return badBody("has an object with more than %d fields or levels; to store JSON, encode it as a string", maxOpenFields)
		}
	}
	return nil
}

// nullRule returns the unmarshalers that reject null, or nil if body does not contain null. They are called for
// every value, which takes as long as the rest of the parsing.
func nullRule(body []byte) *json.Unmarshalers {
	if bytes.Contains(body, []byte("null")) {
		return rejectNull
	}
	return nil
}

var errNull = errors.New("it is null; leave the field out instead")

var rejectNull = json.UnmarshalFromFunc(func(dec *jsontext.Decoder, _ any) error {
	if dec.PeekKind() == jsontext.KindNull {
		return errNull
	}
	return errors.ErrUnsupported // the next unmarshaler, or the default one, parses the value
})

func badBody(format string, args ...any) *kv.Error {
	const subject = "the JSON body"
	return kv.Errorf(kv.CodeInvalidArgument, subject+" "+format, args...).Mark(kv.HintJSON, subject)
}

// needsPlace strips the code from an invalid-argument error of a check, so that explain adds the place in the body.
func needsPlace(err error) error {
	if errors.Is(err, kv.ErrInvalidArgument) {
		return errors.New(kv.AsError(err).Msg)
	}
	return err
}

// maxPointerBytes bounds the JSON pointer in an error, which consists of a client's names.
const maxPointerBytes = 256

// explain converts an error of the JSON library to an error for the client. body is the JSON that was parsed.
func explain(err error, body []byte) error {
	var known *kv.Error
	var syntax *jsontext.SyntacticError
	var bad *json.SemanticError
	switch {
	case errors.As(err, &known):
		return known
	case errors.Is(err, io.ErrUnexpectedEOF):
		return badBody("ends too early")
	case errors.As(err, &syntax) && errors.Is(err, jsontext.ErrDuplicateName):
		return badBody("has a field twice: %s", Quote(string(syntax.JSONPointer)))
	case errors.As(err, &syntax):
		at, line := min(int(syntax.ByteOffset), len(body)), ""
		if n := bytes.Count(body[:at], []byte{'\n'}); n > 0 {
			line = ", in line " + strconv.Itoa(n+1)
		}
		return badBody("is malformed at byte %d%s: %v", at, line, syntax.Err)
	case !errors.As(err, &bad):
		return badBody("is malformed")
	case errors.Is(bad.Err, json.ErrUnknownName):
		return badBody("has an unknown field %s; here it takes %s", Quote(string(bad.JSONPointer)), strings.Join(fieldNames(bad.GoType), ", "))
	}
	where := ""
	if bad.JSONPointer != "" {
		where = " at " + Quote(string(bad.JSONPointer))
	}
	e := badBody("has a bad value%s: %s", where, complaint(bad))
	if len(bad.JSONPointer) <= maxPointerBytes {
		e.Param = string(bad.JSONPointer)
	}
	return e
}

// complaint describes the mistake in a value that is valid JSON.
func complaint(e *json.SemanticError) string {
	if e.Err != nil && !errors.Is(e.Err, strconv.ErrSyntax) && !errors.Is(e.Err, strconv.ErrRange) {
		return e.Err.Error()
	}
	quotes := ""
	if e.JSONKind == jsontext.KindString {
		quotes = ", and no quotes around it"
	}
	switch e.GoType.Kind() {
	case reflect.Bool:
		return "it takes true or false" + quotes
	case reflect.Int, reflect.Int64:
		return "it takes a whole number of 64 bits, without fraction or exponent" + quotes
	case reflect.Uint64:
		return "it takes a whole number from 0 to 2^64-1, without fraction or exponent" + quotes
	case reflect.String:
		return "it takes text"
	case reflect.Slice:
		return "it takes an array"
	}
	return "it takes an object"
}

// fieldNames returns the names of the JSON fields of a struct.
func fieldNames(t reflect.Type) (names []string) {
	for _, f := range reflect.VisibleFields(t) {
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" {
			names = append(names, name)
		}
	}
	return names
}

// Quote quotes a client's input for an error message, in ASCII and at most 64 bytes of it.
func Quote(s string) string {
	if len(s) > 64 {
		s = s[:64] + "…"
	}
	return strconv.QuoteToASCII(s)
}

// text holds bytes that are a plain string in JSON. It is nil if the field is absent. Parsing copies the bytes.
type text []byte

// UnmarshalJSONFrom implements json.UnmarshalerFrom.
func (t *text) UnmarshalJSONFrom(dec *jsontext.Decoder) error {
	raw, err := dec.ReadValue()
	switch {
	case err != nil:
		return err
	case raw.Kind() == jsontext.KindBeginObject || raw.Kind() == jsontext.KindBeginArray:
		return errors.New("it takes text; to store JSON, encode it as a string, for example with jq's tojson")
	case raw.Kind() != jsontext.KindString:
		return errors.New("it takes text; put it in double quotes")
	case bytes.IndexByte(raw, '\\') < 0:
		*t = append(make(text, 0, len(raw)-2), raw[1:len(raw)-1]...)
		return nil
	}
	*t, err = jsontext.AppendUnquote(make(text, 0, len(raw)), raw)
	return err
}

// MarshalJSONTo implements json.MarshalerTo.
func (t text) MarshalJSONTo(enc *jsontext.Encoder) error {
	return enc.WriteToken(jsontext.String(string(t)))
}

// blob holds bytes that are a base64 string in JSON. It is nil if the field is absent.
type blob []byte

var errBase64 = errors.New("it takes base64 of the standard alphabet, padded")

// UnmarshalJSONFrom implements json.UnmarshalerFrom. The library's own decoder is less strict: it accepts
// several encodings of the same bytes.
func (b *blob) UnmarshalJSONFrom(dec *jsontext.Decoder) error {
	if dec.PeekKind() == jsontext.KindNumber { // in quotes, its digits could pass for base64
		return errBase64
	}
	var t text
	if err := t.UnmarshalJSONFrom(dec); err != nil {
		return err
	}
	*b = make(blob, base64.StdEncoding.DecodedLen(len(t)))
	n, err := base64.StdEncoding.Strict().Decode(*b, t)
	if err != nil || base64.StdEncoding.EncodedLen(n) != len(t) { // the decoder ignores line breaks
		return errBase64
	}
	*b = (*b)[:n]
	return nil
}

// split returns v as text if it is valid UTF-8, else as a blob.
func split[T bytesOrText](v T) (text, blob) {
	b := append([]byte{}, v...)
	if utf8.Valid(b) {
		return b, nil
	}
	return nil, b
}

// maxEscapedOperand is the length of an escaped value above which a transaction has base64 instead, if that is shorter.
const maxEscapedOperand = 256

// splitOperand is split for a value in a transaction. A zero byte is text whose escape takes six bytes, so a few
// megabytes of them would exceed max_request_bytes.
func splitOperand(v []byte) (text, blob) {
	b := append([]byte{}, v...)
	if fitsAsText(b, maxEscapedOperand) {
		return b, nil
	}
	return nil, b
}

var errTwice = errors.New("it is given as text and as base64; give one of them")

// join returns the content of the field that is set, or nil if both are absent.
func join(t text, b blob) ([]byte, error) {
	switch {
	case b == nil:
		return t, nil
	case t == nil:
		return b, nil
	}
	return nil, errTwice
}

// mapped converts each element of list. The result is never nil.
func mapped[T, F any](list []T, convert func(T) F) []F {
	forms := make([]F, len(list))
	for i, v := range list {
		forms[i] = convert(v)
	}
	return forms
}
