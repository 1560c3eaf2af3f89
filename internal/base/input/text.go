package input

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

const byteOrderMark = "\uFEFF"

// Text returns a reader of the text in r, as UTF-8 without a byte order mark. r may be UTF-8, UTF-16 or UTF-32. Without a
// mark, the last two are recognised if the text begins with an ASCII character. Line ends don't change, and other
// encodings pass through. Invalid UTF-16 or UTF-32 is an error, never a replacement character. Text reads nothing before
// the first Read.
func Text(r io.Reader) io.Reader { return &textReader{in: bufio.NewReader(r)} }

type textReader struct {
	in      *bufio.Reader
	width   int // bytes of a code unit; 0 before the first Read
	order   binary.ByteOrder
	decoded bytes.Buffer
	started bool  // a character other than the mark was decoded
	err     error // is returned after the decoded text
}

func (t *textReader) Read(p []byte) (int, error) {
	if t.width == 0 {
		t.detect()
	}
	if t.width == 1 && t.err == nil {
		return t.in.Read(p)
	}
	// Wait for more input only while there is nothing to return.
	for t.err == nil && (t.decoded.Len() == 0 || t.decoded.Len() < len(p) && t.in.Buffered() >= 4) {
		var r rune
		if r, t.err = t.next(); t.err == nil && (t.started || r != '\uFEFF') {
			t.started = true
			t.decoded.WriteRune(r)
		}
	}
	if t.decoded.Len() == 0 {
		return 0, t.err
	}
	return t.decoded.Read(p)
}

// detect sets the encoding from the first four bytes.
func (t *textReader) detect() {
	head, err := t.in.Peek(4)
	begins := func(r uint32) bool { return r == '\uFEFF' || r >= '\t' && r < unicode.MaxASCII }
	for _, t.width = range []int{4, 2} {
		for _, t.order = range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
			if len(head) >= t.width && begins(t.unit(head)) {
				if err != nil { // Peek has consumed the error, so it must follow the few bytes
					t.in = bufio.NewReader(io.MultiReader(bytes.NewReader(head), failed{err}))
				}
				return
			}
		}
	}
	t.width = 1
	for err == nil && bytes.HasPrefix(head, []byte(byteOrderMark)) {
		_, _ = t.in.Discard(len(byteOrderMark)) // they are in the buffer
		head, err = t.in.Peek(4)
	}
	t.err = err
	if err != nil {
		t.decoded.Write(bytes.TrimPrefix(head, []byte(byteOrderMark)))
	}
}

// failed is a reader that always returns its error.
type failed struct{ err error }

func (f failed) Read([]byte) (int, error) { return 0, f.err }

// unit returns the code unit at the start of b.
func (t *textReader) unit(b []byte) uint32 {
	if t.width == 2 {
		return uint32(t.order.Uint16(b))
	}
	return t.order.Uint32(b)
}

// next decodes one character.
func (t *textReader) next() (rune, error) {
	size := t.width
	b, err := t.in.Peek(size)
	if err == nil && t.width == 2 && utf16.IsSurrogate(rune(t.unit(b))) {
		size = 4
		b, err = t.in.Peek(size)
	}
	if len(b) > 0 && errors.Is(err, io.EOF) {
		return 0, fmt.Errorf("the text is UTF-%d and ends inside a character; save it as UTF-8", 8*t.width)
	}
	if err != nil {
		return 0, err
	}
	r := rune(t.unit(b))
	if size > t.width {
		r = utf16.DecodeRune(r, rune(t.unit(b[2:])))
	}
	if !utf8.ValidRune(r) || size > t.width && r == utf8.RuneError {
		return 0, fmt.Errorf("the text is UTF-%d and has an invalid character; save it as UTF-8", 8*t.width)
	}
	_, err = t.in.Discard(size)
	return r, err
}

// Decode returns the text in b as Text does, with CRLF replaced by LF.
func Decode(b []byte) ([]byte, error) {
	text, err := io.ReadAll(Text(bytes.NewReader(b)))
	if err != nil {
		return nil, err
	}
	return bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n")), nil
}

// Secret returns a secret or a token without the blanks, line ends and byte order marks around it.
func Secret(s string) string {
	return strings.TrimFunc(s, func(r rune) bool { return unicode.IsSpace(r) || r == '\uFEFF' || r == '\u200B' })
}

// Printable quotes a text of a file if a terminal could take parts of it for commands.
func Printable(s string) string {
	if strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return strconv.Quote(s)
	}
	return s
}
