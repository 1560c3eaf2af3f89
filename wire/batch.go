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

// BatchCall is a line of a batch: a request for one key. The values of its headers must be valid UTF-8, and so must Path, which
// is percent-encoded and includes the query.
type BatchCall struct {
	Method, Path string
	Header       http.Header
	Body         []byte
}

// BatchResult is a line of the response to a batch. Call is the position of the call in the batch, from 0. A line without a
// Status has a piece of a long body, which the call's later lines continue.
type BatchResult struct {
	Call, Status int
	Header       http.Header
	Body         []byte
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
	values := make([]string, 0, 6) // one allocation for the usual headers
	for {
		t, err := dec.ReadToken()
		if err != nil || t.Kind() == jsontext.KindEndObject {
			return err
		}
		name := http.CanonicalHeaderKey(t.String())
		if t, err = dec.ReadToken(); err != nil || t.Kind() != jsontext.KindString || (*h)[name] != nil {
			return errHeaderForm
		}
		values = append(values, t.String())
		(*h)[name] = values[len(values)-1 : len(values) : len(values)]
	}
}

var errHeaderForm = errors.New("it takes an object with one text for each header")

// AppendBatchCall appends the line of c with its line feed.
func AppendBatchCall(dst []byte, c *BatchCall) []byte {
	dst = appendNamed(append(dst, '{'), "method", c.Method, true)
	return appendMessage(appendNamed(append(dst, ','), "path", c.Path, true), c.Header, c.Body)
}

// AppendBatchResult appends the line of r with its line feed.
func AppendBatchResult(dst []byte, r *BatchResult) []byte {
	dst = appendUint(dst, `{"call":`, uint64(r.Call))
	if r.Status != 0 {
		dst = appendUint(dst, `,"status":`, uint64(r.Status))
	}
	return appendMessage(dst, r.Header, r.Body)
}

func appendMessage(dst []byte, h http.Header, body []byte) []byte {
	if len(h) > 0 {
		dst = append(dst, `,"headers":{`...)
		for name, values := range h {
			dst = append(appendNamed(dst, name, strings.Join(values, ", "), true), ',')
		}
		dst[len(dst)-1] = '}'
	}
	if len(body) > 0 {
		dst = appendNamed(append(dst, ','), "body", body, utf8.Valid(body))
	}
	return append(dst, "}\n"...)
}

// ParseBatchCall parses a line of a batch as Parse does. The call's Header is never nil.
func ParseBatchCall(line []byte) (BatchCall, error) {
	if c, ok := cutBatchCall(line); ok {
		return c, nil
	}
	return unmarshalBatchCall(line)
}

func unmarshalBatchCall(line []byte) (c BatchCall, err error) {
	var f struct {
		Method string `json:"method"`
		Path   string `json:"path"`
		messageForm
	}
	if err := Parse(line, &f); err != nil {
		return c, err
	}
	if f.Method == "" || f.Path == "" {
		return c, badBody("needs a method and a path")
	}
	if c = (BatchCall{Method: f.Method, Path: f.Path, Header: http.Header(f.Headers)}); c.Header == nil {
		c.Header = http.Header{}
	}
	if c.Body, err = join(f.Body, f.BodyBase64); err != nil {
		return c, badBody("has a bad body: %v", err)
	}
	return c, nil
}

// ParseBatchResult parses a line of the response to a batch. It ignores unknown fields.
func ParseBatchResult(line []byte) (BatchResult, error) {
	if r, ok := cutBatchResult(line); ok {
		return r, nil
	}
	return unmarshalBatchResult(line)
}

func unmarshalBatchResult(line []byte) (BatchResult, error) {
	f := struct {
		Call   int `json:"call"`
		Status int `json:"status"`
		messageForm
	}{Call: -1}
	if err := json.Unmarshal(line, &f, jsontext.AllowDuplicateNames(true)); err != nil { // the check for duplicates is slow
		return BatchResult{}, err
	}
	body, err := join(f.Body, f.BodyBase64)
	return BatchResult{Call: f.Call, Status: f.Status, Header: http.Header(f.Headers), Body: body}, err
}
