package httpapi

import (
	"bytes"
	"errors"
	"net/http"
	"unicode/utf8"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/wire"
)

// writeJSON responds with v in JSON and a line feed.
func (x *exchange) writeJSON(status int, v any) error {
	body, err := wire.Marshal(v)
	if err != nil {
		return err
	}
	if x.call.Authenticated() && !x.call.Write { // a list of directories or policies can be long
		if err := x.call.Hold.Keep(int64(len(body))); err != nil {
			return err
		}
	}
	return x.writeBytes(status, "application/json", append(body, '\n'))
}

// writeResult responds with v in JSON, or returns err if it is not nil.
func (x *exchange) writeResult(v any, err error) error {
	if err != nil {
		return err
	}
	return x.writeJSON(http.StatusOK, v)
}

// appendJSONLine appends v in JSON and a line feed. v must consist of strings and numbers, which always marshal.
func appendJSONLine(dst []byte, v any) []byte {
	text, _ := wire.Marshal(v)
	return append(append(dst, text...), '\n')
}

// readForm reads the request's body, which may have at most MaxAdminBodyBytes, parses it strictly into form and returns
// it. If optional is set, an empty body leaves form unchanged.
func (x *exchange) readForm(optional bool, form any) (body []byte, err error) {
	body, err = x.readSmallBody()
	if err != nil || optional && len(body) == 0 {
		return body, err
	}
	return body, wire.Parse(body, form)
}

func (x *exchange) readSmallBody() ([]byte, error) {
	if !x.body.unread() { // an administrator gets through while bodies have no memory
		return nil, nil
	}
	return x.readJSON(MaxAdminBodyBytes, "the body of this request may have at most 64 KiB")
}

// readJSON returns the jsonText of a body of at most limit bytes. A longer one is rejected with the formatted message.
func (x *exchange) readJSON(limit uint64, format string, args ...any) ([]byte, error) {
	body, err := x.readBody("body", limit, 0)
	if errors.Is(err, kv.ErrTooLarge) {
		return nil, kv.NotApplied(kv.CodeTooLarge, format, args...)
	}
	if err != nil {
		return nil, err
	}
	return x.jsonText(body)
}

// jsonText returns a JSON body as UTF-8 without a byte order mark.
func (x *exchange) jsonText(body []byte) ([]byte, error) {
	if len(body) == 0 || body[0] < utf8.RuneSelf { // without a mark, the decoder would only copy it
		return body, nil
	}
	size := len(body) / 2 * 3 // two bytes of UTF-16 become at most three
	if err := x.call.Grow(int64(size)); err != nil {
		return nil, err
	}
	text := bytes.NewBuffer(make([]byte, 0, size+bytes.MinRead))
	_, err := text.ReadFrom(input.Text(bytes.NewReader(body)))
	return text.Bytes(), err
}

const byteOrderMark = "\uFEFF"
