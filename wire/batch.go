package wire

import (
	"errors"
	"net/http"
	"strings"
	"unicode/utf8"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// The route of batches, and the limits of its request.
const (
	BatchPath     = "/v1/batch"
	MaxBatchCalls = 256
	MaxBatchBytes = 1 << 20
)

// BatchLine is a line of a batch, which is a call for one key, or a line of the response, which is a result. It can be
// used again for the next line.
//
// The values of its headers must be valid UTF-8, and so must Path, which is percent-encoded and includes the query.
// Call is the position of a call in its batch, from 0. A result without a Status has a piece of a long body, which the
// call's later results continue.
type BatchLine struct {
	Method, Path string // of a call
	Call, Status int    // of a result
	Headers      BatchHeaders
	Body         []byte
}

// BatchHeader is a header of a line. Its name has the canonical form of net/http.
type BatchHeader struct{ Name, Value string }

// BatchHeaders are the headers of a line. Each name occurs once.
type BatchHeaders []BatchHeader

// Get returns the value of the header with a canonical name, or "".
func (l BatchHeaders) Get(name string) string {
	if i := l.index(name); i >= 0 {
		return l[i].Value
	}
	return ""
}

func (l BatchHeaders) index(name string) int {
	for i := range l {
		if l[i].Name == name {
			return i
		}
	}
	return -1
}

// Set adds or replaces the header with a canonical name.
func (l *BatchHeaders) Set(name, value string) {
	if i := l.index(name); i >= 0 {
		(*l)[i].Value = value
	} else {
		*l = append(*l, BatchHeader{name, value})
	}
}

// Append appends the headers of h, none of which l may have.
func (l BatchHeaders) Append(h http.Header) BatchHeaders {
	for name, values := range h {
		l = append(l, BatchHeader{name, strings.Join(values, ", ")})
	}
	return l
}

// Header returns l as a new map.
func (l BatchHeaders) Header() http.Header {
	h := make(http.Header, len(l))
	for _, f := range l {
		h[f.Name] = []string{f.Value}
	}
	return h
}

// messageForm has the fields that calls and results share.
type messageForm struct {
	Headers    headerForm `json:"headers"`
	Body       text       `json:"body"`
	BodyBase64 blob       `json:"body_base64"`
}

// headerForm is an object with one string for each header.
type headerForm http.Header

// UnmarshalJSONFrom implements json.UnmarshalerFrom.
func (h *headerForm) UnmarshalJSONFrom(dec *jsontext.Decoder) error {
	if t, err := dec.ReadToken(); err != nil || t.Kind() != jsontext.KindBeginObject {
		return errHeaderForm
	}
	*h = headerForm{}
	for {
		t, err := dec.ReadToken()
		if err != nil || t.Kind() == jsontext.KindEndObject {
			return err
		}
		name := http.CanonicalHeaderKey(t.String())
		if t, err = dec.ReadToken(); err != nil || t.Kind() != jsontext.KindString || (*h)[name] != nil {
			return errHeaderForm
		}
		(*h)[name] = []string{t.String()}
	}
}

var errHeaderForm = errors.New("it takes an object with one text for each header")

// AppendCall appends l as a call, with its line feed.
func (l *BatchLine) AppendCall(dst []byte) []byte {
	dst = appendNamed(append(dst, '{'), "method", l.Method, true)
	return l.appendMessage(appendNamed(append(dst, ','), "path", l.Path, true))
}

// AppendResult appends l as a result, with its line feed.
func (l *BatchLine) AppendResult(dst []byte) []byte {
	dst = appendUint(dst, `{"call":`, uint64(l.Call))
	if l.Status != 0 {
		dst = appendUint(dst, `,"status":`, uint64(l.Status))
	}
	return l.appendMessage(dst)
}

func (l *BatchLine) appendMessage(dst []byte) []byte {
	if len(l.Headers) > 0 {
		dst = append(dst, `,"headers":{`...)
		for _, h := range l.Headers {
			dst = append(appendNamed(dst, h.Name, h.Value, true), ',')
		}
		dst[len(dst)-1] = '}'
	}
	if len(l.Body) > 0 {
		dst = appendNamed(append(dst, ','), "body", l.Body, utf8.Valid(l.Body))
	}
	return append(dst, "}\n"...)
}

// ParseCall parses a call as Parse does. It reuses the memory of l.Headers, and keeps no reference to line.
func (l *BatchLine) ParseCall(line []byte) error {
	if l.cutCall(line) {
		return nil
	}
	return l.unmarshalCall(line)
}

// ParseResult parses a result, and ignores unknown fields. It treats memory as ParseCall does.
func (l *BatchLine) ParseResult(line []byte) error {
	if l.cutResult(line) {
		return nil
	}
	return l.unmarshalResult(line)
}

func (l *BatchLine) unmarshalCall(line []byte) (err error) {
	var f struct {
		Method string `json:"method"`
		Path   string `json:"path"`
		messageForm
	}
	*l = BatchLine{Headers: l.Headers[:0]}
	if err := Parse(line, &f); err != nil {
		return err
	}
	if f.Method == "" || f.Path == "" {
		return badBody("needs a method and a path")
	}
	l.Method, l.Path, l.Headers = f.Method, f.Path, l.Headers.Append(http.Header(f.Headers))
	if l.Body, err = join(f.Body, f.BodyBase64); err != nil {
		return badBody("has a bad body: %v", err)
	}
	return nil
}

func (l *BatchLine) unmarshalResult(line []byte) (err error) {
	f := struct {
		Call   int `json:"call"`
		Status int `json:"status"`
		messageForm
	}{Call: -1}
	*l = BatchLine{Headers: l.Headers[:0]}
	if err := json.Unmarshal(line, &f, jsontext.AllowDuplicateNames(true)); err != nil { // the check for duplicates is slow
		return err
	}
	l.Call, l.Status, l.Headers = f.Call, f.Status, l.Headers.Append(http.Header(f.Headers))
	l.Body, err = join(f.Body, f.BodyBase64)
	return err
}
