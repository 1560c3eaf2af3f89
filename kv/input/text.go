package input

import (
	"bytes"
	"io"
	"strconv"
	"strings"
	"unicode"

	textunicode "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Text returns a reader of the text in r, as UTF-8 without a byte order mark. UTF-16 needs such a mark.
func Text(r io.Reader) io.Reader {
	return transform.NewReader(r, textunicode.BOMOverride(transform.Nop))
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

// Variable returns the value of a variable in environ, which is in the form of os.Environ, or "" if it is not set.
func Variable(environ []string, name string) string {
	for _, variable := range environ {
		if value, ok := strings.CutPrefix(variable, name+"="); ok {
			return value
		}
	}
	return ""
}
