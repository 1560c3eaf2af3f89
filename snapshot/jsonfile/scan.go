package jsonfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

const (
	// maxEntryBytes bounds the JSON of one entry. No cluster accepts a longer line.
	maxEntryBytes = kv.MaxRequestBytesBound
	// maxFields is more than an entry of any format has.
	maxFields = 64
)

// truncatedError means that the input has only some of the keys. Options.Partial ignores it.
type truncatedError string

func (e truncatedError) Error() string {
	return string(e) + ", or load what there is with sett import --partial"
}

// errNoKey describes an object that is not an entry.
var errNoKey = errors.New(`the object has no field "key"; want objects such as {"key":"a","value":"1"}. ` +
	`If its fields are the keys, convert it with jq to_entries`)

// field is a member of a JSON object.
type field struct {
	name  string
	value jsontext.Value
}

// entry is a JSON object that stands for a key, or for a line of a bulk load.
type entry struct {
	fields []field
	// format is the format of the response that contains the entry, or Auto if there is none.
	format Format
}

// index returns the position of the first field with one of the names, or -1.
func (e *entry) index(names ...string) int {
	return slices.IndexFunc(e.fields, func(f field) bool { return slices.Contains(names, f.name) })
}

func (e *entry) has(names ...string) bool { return e.index(names...) >= 0 }

// marked reports whether e has the fields that Consul or etcd adds to a key and a value.
func (e *entry) marked(f Format) bool {
	if f == Consul {
		return e.has("flags", "Flags", "CreateIndex", "ModifyIndex", "LockIndex")
	}
	return e.format == Etcd || e.has("mod_revision")
}

// raw returns the JSON of the first field with one of the names, or "" if it is absent or null.
func (e *entry) raw(names ...string) string {
	if i := e.index(names...); i >= 0 && e.fields[i].value.Kind() != jsontext.KindNull {
		return string(e.fields[i].value)
	}
	return ""
}

// text returns the string in the first field with one of the names. An absent or null field is empty.
func (e *entry) text(names ...string) ([]byte, error) {
	i := e.index(names...)
	if i < 0 || e.fields[i].value.Kind() == jsontext.KindNull {
		return nil, nil
	}
	if e.fields[i].value.Kind() != jsontext.KindString {
		return nil, fmt.Errorf("the field %q is not a string", e.fields[i].name)
	}
	return jsontext.AppendUnquote(nil, e.fields[i].value)
}

// only returns an error if e has a field whose name is not in known.
func (e *entry) only(what string, known ...string) error {
	for _, f := range e.fields {
		if !slices.Contains(known, f.name) {
			return fmt.Errorf("%s has no field %s", what, wire.Quote(f.name))
		}
	}
	return nil
}

// source counts the lines that the decoder reads, and bounds the bytes that it holds.
type source struct {
	r     io.Reader
	lines int
	left  int
}

func (s *source) Read(p []byte) (int, error) {
	if s.left <= 0 {
		return 0, fmt.Errorf("an entry is longer than %d MiB, which no cluster accepts", maxEntryBytes>>20)
	}
	n, err := s.r.Read(p[:min(len(p), s.left)])
	s.left -= n
	s.lines += bytes.Count(p[:n], []byte{'\n'})
	return n, err
}

// scanner splits JSON of any layout into entries.
type scanner struct {
	src source
	dec *jsontext.Decoder
	// outer is the object at the top level that is being read. It is an entry or a response.
	outer entry
	// nested is true if the input has an array of entries, or a response.
	nested bool
	// wrapped is true if outer is {"value":[…],"Count":N}, as Windows PowerShell writes an array that it has read.
	wrapped bool
	// more is true if the last response says that its range has further keys.
	more bool
}

func newScanner(r io.Reader) *scanner {
	s := &scanner{src: source{r: r}}
	s.dec = jsontext.NewDecoder(&s.src)
	return s
}

// next returns the next entry, or io.EOF after the last one.
func (s *scanner) next() (entry, error) {
	for {
		s.src.left = maxEntryBytes
		depth, kind := s.dec.StackDepth(), s.dec.PeekKind()
		container, _ := s.dec.StackIndex(depth)
		if container == jsontext.KindBeginObject {
			if isEntry, err := s.readOuter(); isEntry || err != nil {
				return s.outer, err
			}
			continue
		}
		token, err := s.dec.ReadToken()
		switch {
		case errors.Is(err, io.EOF) && s.more:
			return entry{}, truncatedError(`the input says "more":true, so it has only some of the keys: get them again without a limit`)
		case err != nil:
			return entry{}, err
		case kind == jsontext.KindBeginObject && depth > 0:
			e := entry{format: s.outer.format}
			_, err := s.readFields(&e, false)
			return e, err
		case kind == jsontext.KindBeginObject:
			s.outer, s.wrapped = entry{}, false
		case kind == jsontext.KindBeginArray && depth == 0:
			s.outer, s.nested = entry{}, true
		case kind != jsontext.KindEndArray:
			return entry{}, fmt.Errorf(`line %d: want an object such as {"key":"a","value":"1"}, not %s`, s.line(0), wire.Quote(token.String()))
		}
	}
}

// readOuter reads s.outer up to its end, or up to the start of its array of entries.
func (s *scanner) readOuter() (isEntry bool, err error) {
	e := &s.outer
	if ended, err := s.readFields(e, true); !ended || err != nil {
		return false, err
	}
	if e.format == Auto && e.has("header") && !e.has("key", "begin", "end") { // etcd omits an empty "kvs"
		e.format, s.nested = Etcd, true
		if n := e.raw("count"); n != "" && n != "0" && n != `"0"` {
			return false, errors.New("the response of etcd counts keys but contains none; run etcdctl get without --count-only")
		}
	}
	if s.wrapped {
		return false, e.only("an array in the field value", "Count")
	}
	if e.format == Auto {
		return true, nil
	}
	s.more = e.raw("more") == "true"
	return false, e.only("a complete list of keys", "header", "count", "more", "revision", "next")
}

// readFields adds fields to e until the object ends. If outer is true, it also stops after the start of an array of
// entries.
func (s *scanner) readFields(e *entry, outer bool) (ended bool, err error) {
	for len(e.fields) < maxFields {
		token, err := s.dec.ReadToken()
		if err != nil || token.Kind() == jsontext.KindEndObject {
			return err == nil, err
		}
		name := token.String()
		if outer && (name == "kvs" || name == "items") && !e.has("key", "begin", "end") && s.dec.PeekKind() == jsontext.KindBeginArray {
			e.format, s.nested = Sett, true
			if name == "kvs" {
				e.format = Etcd
			}
			_, err := s.dec.ReadToken()
			return false, err
		}
		if outer && name == "value" && len(e.fields) == 0 && s.dec.PeekKind() == jsontext.KindBeginArray {
			s.wrapped, s.nested = true, true
			_, err := s.dec.ReadToken()
			return false, err
		}
		value, err := s.dec.ReadValue()
		if err != nil {
			return false, err
		}
		e.fields = append(e.fields, field{name, value.Clone()})
	}
	return false, errNoKey
}

// line returns the number of the line that is ahead bytes after the decoder's position.
func (s *scanner) line(ahead int) int {
	return 1 + s.src.lines - bytes.Count(s.dec.UnreadBuffer()[ahead:], []byte{'\n'})
}

// explain converts an error of next to an error for people.
func (s *scanner) explain(err error) error {
	syntax, ok := errors.AsType[*jsontext.SyntacticError](err)
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF):
		return truncatedError("the JSON ends too early, so the input is incomplete: make it again")
	case !ok:
		return err
	}
	unread := s.dec.UnreadBuffer()
	at := min(max(0, int(syntax.ByteOffset-s.dec.InputOffset())), len(unread))
	if errors.Is(err, jsontext.ErrDuplicateName) {
		return fmt.Errorf("line %d: an object has the field %s twice", s.line(at), wire.Quote(syntax.JSONPointer.LastToken()))
	}
	return fmt.Errorf("line %d: the JSON is malformed: %w", s.line(at), syntax.Err)
}
