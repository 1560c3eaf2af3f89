package jsonfile

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"slices"
	"unicode"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/settkv/sett/internal/format"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/wire"
)

// Format says which fields an entry has, and which of them are base64.
type Format string

// The formats.
const (
	// Auto detects the format.
	Auto Format = ""
	// Sett has text in "key" and "value".
	Sett Format = "sett"
	// Consul has text in "key" and base64 in "value".
	Consul Format = "consul"
	// Etcd has base64 in "key" and "value".
	Etcd Format = "etcd"
	// Badger is a backup of Badger. It is not JSON, and Open does not read it.
	Badger Format = "badger"
)

// ParseFormat parses the name of a format.
func ParseFormat(s string) (Format, error) {
	switch f := Format(input.Word(s)); f {
	case "auto":
		return Auto, nil
	case Sett, Consul, Etcd, Badger:
		return f, nil
	}
	return Auto, errors.New("want auto, sett, consul, etcd or badger")
}

// The detection reads at most this many entries, and no further entry after this many bytes.
const (
	sampleEntries = 1000
	sampleBytes   = 1 << 20
)

// sample is the start of the input, and what its entries say about the format.
type sample struct {
	in   *bufio.Reader
	head bytes.Buffer // the bytes that were read from in
	err  error        // ended the reading of in
	// hurry makes Read fail instead of waiting for input, so that the lines of a slow writer are loaded without delay.
	hurry bool

	// format is Auto while all values are valid base64 and no field belongs to only one format.
	format Format
	// lines is true while every entry has a line of its own.
	lines bool
	// encoded is the first value that looks like base64.
	encoded []byte
	// etcdLike is true if an entry passed etcdEntry, and etcdOrder if it had etcd's order of fields.
	etcdLike, etcdOrder bool
	// plainKey is true if a key is not base64.
	plainKey bool
}

func (s *sample) Read(p []byte) (int, error) {
	if s.hurry && s.in.Buffered() == 0 && bytes.ContainsRune(s.head.Bytes(), '\n') {
		return 0, io.ErrNoProgress
	}
	if s.err != nil {
		return 0, s.err
	}
	var n int
	n, s.err = s.in.Read(p)
	s.head.Write(p[:n])
	return n, s.err
}

// replay returns the whole input.
func (s *sample) replay() io.Reader {
	if s.err != nil {
		s.hurry = false
		return io.MultiReader(&s.head, s) // Read repeats the error
	}
	return io.MultiReader(&s.head, s.in)
}

// takeSample reads the first entries of r. It stops at an error, which the conversion or the node reports later.
func takeSample(r *bufio.Reader) *sample {
	s := &sample{in: r, lines: true}
	scan := newScanner(s)
	var start int64
	for n := 0; n < sampleEntries && start < sampleBytes; n++ {
		e, err := scan.next()
		if err != nil {
			// Without a first entry the layout is unknown. Only the conversion reads them all.
			s.lines = s.lines && !scan.nested && n > 0
			break
		}
		end := scan.dec.InputOffset()
		gap, object, _ := bytes.Cut(s.head.Bytes()[start:end], []byte{'{'})
		s.lines = s.lines && !scan.nested && !bytes.ContainsRune(object, '\n') && (n == 0 || bytes.ContainsRune(gap, '\n')) &&
			(n > 0 || slices.ContainsFunc(e.fields, identifies))
		if s.format == Auto {
			s.format = s.observe(&e, object)
		}
		if s.format != Auto && !s.lines {
			break
		}
		s.hurry, start = s.lines && !s.etcdLike, end
	}
	return s
}

// observe records the evidence in an entry and its JSON. It returns the format, if the entry proves it.
func (s *sample) observe(e *entry, object []byte) Format {
	switch {
	case e.format != Auto:
		return e.format
	case e.has("begin"): // that line may have any other field
		return Sett
	case e.marked(Consul):
		return Consul
	case e.has("lease") && e.marked(Etcd) && !e.valueFirst():
		return Etcd
	case e.has("key_base64", "value_base64", "content_type", "expires_at", "ttl", "delete", "delete_base64"):
		return Sett
	}
	key, _ := e.text("key", "Key") // the conversion reports the error
	value, err := e.text("value", "Value")
	if etcdEntry(object, key, value) {
		s.etcdLike, s.etcdOrder = true, e.index("key") == 0
	}
	// A listing of Sett has its value before the revisions. But a tool may have reordered the fields of etcd.
	listed := e.has("value") && e.index("value") < e.index("create_revision") && !looksEncoded(key)
	if _, ok := decode(value); !ok || err != nil || listed {
		return Sett
	}
	if _, ok := decode(key); !ok {
		s.plainKey = true
	}
	if s.encoded == nil && looksEncoded(value) {
		s.encoded = value
	}
	return Auto
}

// verdict returns the format of the input, or an error if it is ambiguous.
func (s *sample) verdict() (Format, error) {
	switch fromEtcd := s.etcdLike && !s.plainKey; {
	case s.format != Auto:
		return s.format, nil
	case fromEtcd && s.etcdOrder:
		return Etcd, nil
	case fromEtcd:
		return Auto, errors.New("the keys and values look like etcd's base64: use --format etcd to decode them, " +
			"or --format sett to store them as they are")
	case s.encoded == nil:
		return Sett, nil
	}
	const choice = "--format consul decodes values, --format etcd decodes keys and values, and --format sett stores them as they are"
	return Auto, fmt.Errorf("values such as %s may be base64 or text, so name the format: %s",
		wire.Quote(string(s.encoded)), choice)
}

// checkStart returns an error if r doesn't begin with an object or an array. It waits for one byte, and consumes none.
func checkStart(r *bufio.Reader) error {
	if _, err := r.Peek(1); err != nil && !errors.Is(err, io.EOF) {
		return fmt.Errorf("the input can't be read: %w", err)
	}
	head, _ := r.Peek(r.Buffered()) // these bytes are there
	head = bytes.TrimSpace(head)
	if len(head) == 0 || head[0] == '{' || head[0] == '[' {
		return nil
	}
	if k := format.OfBytes(head); k.Binary() {
		return errors.New("the input is binary, not JSON: it is " + k.Advice())
	}
	if slices.ContainsFunc(head, func(b byte) bool { return b < '\t' }) { // text has no such bytes in any code page
		return errors.New("the input is binary, not JSON: decompress a compressed file first. " +
			"Snapshots of Consul can't be read; use consul kv export. " +
			"If it should be a backup of Badger, --format badger says what is wrong with it")
	}
	line, _, _ := bytes.Cut(head, []byte{'\n'})
	return fmt.Errorf("the input begins with %s; want JSON that begins with { or [, not CSV, YAML, a comment or other text (etcdctl needs -w json)",
		wire.Quote(string(bytes.TrimSpace(line))))
}

// firstMarker returns the object at the start of r as a marker. It consumes nothing, and waits only for that object.
func firstMarker(r *bufio.Reader) (m wire.StreamMarker) {
	for more := error(nil); ; _, more = r.Peek(r.Buffered() + 1) {
		head, _ := r.Peek(r.Buffered()) // these bytes are there
		first, err := jsontext.NewDecoder(bytes.NewReader(bytes.TrimLeft(head, "[ \t\r\n"))).ReadValue()
		if more != nil || !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
			_ = wire.Unmarshal(first, &m) // any other start is no marker
			return m
		}
	}
}

// valueFirst reports whether the value comes before the revisions, as Sett writes it and etcd does not.
func (e *entry) valueFirst() bool {
	i := e.index("value", "value_base64")
	return i >= 0 && i < e.index("mod_revision")
}

// etcdEntry reports whether a JSON object with this key and value looks like an element of "kvs" in a response of
// etcd. Such an object has only fields that Sett has too. But its key and value are base64, and its value comes
// after the revisions.
func etcdEntry(object, key, value []byte) bool {
	before, _, found := bytes.Cut(object, []byte(`"mod_revision"`))
	if !found || bytes.Contains(before, []byte(`"value`)) || bytes.Contains(object, []byte(`_base64"`)) || !looksEncoded(key) {
		return false
	}
	_, ok := decode(value)
	return ok
}

// decode decodes standard base64.
func decode(text []byte) ([]byte, bool) {
	b, err := base64.StdEncoding.Strict().AppendDecode(nil, text)
	return b, err == nil
}

// looksEncoded reports whether text is probably base64. Words such as "shop" and "8080" are valid base64 too, but they
// have no padding and don't decode to text.
func looksEncoded(text []byte) bool {
	b, ok := decode(text)
	if !ok || len(b) == 0 {
		return false
	}
	return bytes.ContainsAny(text, "=+") ||
		utf8.Valid(b) && !bytes.ContainsFunc(b, func(r rune) bool { return !unicode.IsPrint(r) && !unicode.IsSpace(r) })
}
