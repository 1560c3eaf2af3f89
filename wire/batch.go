package wire

import (
	"bytes"
	"encoding/base64"
	"errors"
	"net/http"
	"strconv"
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

// cutter reads a line of a batch that has exactly the form that this package writes, several times as fast as the JSON library. It
// accepts only lines that the library reads in the same way, and leaves all others to the library, including every mistake.
type cutter struct {
	head   string // the unread part of the line before its body
	body   []byte // the rest of the line
	failed bool
}

// bodyField begins the names of both fields for a body. If it is found at the end of a string instead, the cutter fails.
const bodyField = `,"body`

// maxCutHeaders bounds the headers of a line that a cutter reads.
const maxCutHeaders = 64

func newCutter(line []byte) cutter {
	line, closed := bytes.CutSuffix(bytes.TrimSuffix(line, []byte("\n")), []byte("}"))
	n := bytes.Index(line, []byte(bodyField))
	if n < 0 {
		n = len(line)
	}
	return cutter{head: string(line[:n]), body: line[n:], failed: !closed || !utf8.Valid(line[:n])}
}

func cutBatchCall(line []byte) (call BatchCall, ok bool) {
	c := newCutter(line)
	call.Method, call.Path = c.text(`{"method":"`), c.text(`,"path":"`)
	if call.Header, call.Body = c.message(); call.Header == nil {
		call.Header = http.Header{}
	}
	return call, !c.failed && call.Method != "" && call.Path != ""
}

func cutBatchResult(line []byte) (r BatchResult, ok bool) {
	c := newCutter(line)
	r.Call, r.Status = c.number(`{"call":`), c.number(`,"status":`)
	r.Header, r.Body = c.message()
	return r, !c.failed
}

// skip consumes prefix if it comes next.
func (c *cutter) skip(prefix string) (found bool) {
	c.head, found = strings.CutPrefix(c.head, prefix)
	return found
}

// text reads prefix, which ends in a quote, and the rest of a string. Only quotes may be escaped in it, as they are in an ETag.
func (c *cutter) text(prefix string) (v string) {
	found := c.skip(prefix)
	n := plain(c.head)
	for strings.HasPrefix(c.head[n:], `\"`) {
		n += 2 + plain(c.head[n+2:])
	}
	v, c.head = strings.ReplaceAll(c.head[:n], `\"`, `"`), c.head[n:]
	c.failed = c.failed || !found || !c.skip(`"`)
	return v
}

// number reads prefix and a natural number.
func (c *cutter) number(prefix string) int {
	found, n := c.skip(prefix), 0
	for n < len(c.head) && '0' <= c.head[n] && c.head[n] <= '9' {
		n++
	}
	v, err := strconv.Atoi(c.head[:n])
	c.failed = c.failed || !found || err != nil || n > 1 && c.head[0] == '0'
	c.head = c.head[n:]
	return v
}

// message reads the rest of the line: the headers and the body, which are both optional.
func (c *cutter) message() (h http.Header, body []byte) {
	if c.skip(`,"headers":{`) {
		h = http.Header{}
		values := make([]string, 0, min(8, strings.Count(c.head, `":"`))) // one allocation for the usual headers
		for more := true; more && !c.failed && len(values) < maxCutHeaders; more = c.skip(",") {
			name := http.CanonicalHeaderKey(c.text(`"`))
			values = append(values, c.text(`:"`))
			h[name] = values[len(values)-1 : len(values) : len(values)]
		}
		c.failed = c.failed || !c.skip("}") || len(h) < len(values) || len(values) == maxCutHeaders
	}
	if c.failed = c.failed || c.head != ""; c.failed || len(c.body) == 0 {
		return h, nil
	}
	var err error
	if quoted, ok := bytes.CutPrefix(c.body, []byte(`,"body":`)); ok {
		body, err = jsontext.AppendUnquote(make([]byte, 0, len(quoted)), quoted)
	} else {
		rest, opened := bytes.CutPrefix(c.body, []byte(`,"body_base64":"`))
		encoded, closed := bytes.CutSuffix(rest, []byte(`"`))
		body, err = base64.StdEncoding.Strict().AppendDecode([]byte{}, encoded)
		c.failed = !opened || !closed || plain(encoded) < len(encoded) // the decoder ignores line breaks
	}
	c.failed = c.failed || err != nil
	return h, body
}
