package wire

import (
	"bytes"
	"encoding/base64"
	"net/http"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"
)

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

func (l *BatchLine) cutCall(line []byte) (ok bool) {
	c := newCutter(line)
	l.Method, l.Path = c.text(`{"method":"`), c.text(`,"path":"`)
	l.Headers, l.Body = c.message(l.Headers[:0])
	return !c.failed && l.Method != "" && l.Path != ""
}

func (l *BatchLine) cutResult(line []byte) (ok bool) {
	c := newCutter(line)
	l.Call, l.Status = c.number(`{"call":`), c.number(`,"status":`)
	l.Headers, l.Body = c.message(l.Headers[:0])
	return !c.failed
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
	if v = c.head[:n]; strings.HasPrefix(c.head[n:], `\"`) {
		for strings.HasPrefix(c.head[n:], `\"`) {
			n += 2 + plain(c.head[n+2:])
		}
		v = strings.ReplaceAll(c.head[:n], `\"`, `"`)
	}
	c.head = c.head[n:]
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

// message reads the rest of the line: the headers, which it adds to h, and the body. Both are optional.
func (c *cutter) message(h BatchHeaders) (_ BatchHeaders, body []byte) {
	if c.skip(`,"headers":{`) {
		n := 0
		for more := true; more && !c.failed && n < maxCutHeaders; more = c.skip(",") {
			name := http.CanonicalHeaderKey(c.text(`"`))
			h.Set(name, c.text(`:"`))
			n++
		}
		c.failed = c.failed || !c.skip("}") || len(h) < n || n == maxCutHeaders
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
