package etcdapi

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"io"
	"slices"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// jsonWriter encodes messages as protojson does, but without white space, and a big one in parts. Only the message itself is
// admitted, and its JSON would take several times as much memory while it is built. The caller must send the rest of the buffer.
type jsonWriter struct {
	bytes.Buffer
	to  io.Writer
	err error // the first one; nothing is written after it
}

// spill sends the buffer if it holds chunkBytes.
func (w *jsonWriter) spill() {
	if w.err == nil && w.Len() >= chunkBytes {
		_, w.err = w.WriteTo(w.to)
	}
}

// message appends m, and spills between its parts.
func (w *jsonWriter) message(m protoreflect.Message) {
	w.spill()
	if w.err != nil {
		return
	}
	if proto.Size(m.Interface()) <= chunkBytes {
		w.whole(m)
		return
	}
	separator := byte('{')
	for i, fields := 0, m.Descriptor().Fields(); i < fields.Len() && w.err == nil; i++ {
		if f := fields.Get(i); m.Has(f) {
			w.WriteByte(separator)
			w.field(m, f)
			separator = ','
		}
	}
	w.WriteByte('}')
}

// field appends the name and the value of a field that is set.
func (w *jsonWriter) field(m protoreflect.Message, f protoreflect.FieldDescriptor) {
	switch v := m.Get(f); {
	case isBigValue(f, v):
		w.WriteString(`"` + f.TextName() + `":"`)
		for part := range slices.Chunk(v.Bytes(), chunkBytes/4*3) { // a multiple of three bytes has no padding
			w.spill()
			if w.err != nil {
				return
			}
			w.Write(base64.StdEncoding.AppendEncode(w.AvailableBuffer(), part))
		}
		w.WriteByte('"')
	case f.Message() == nil || f.IsMap():
		alone, start := m.New(), w.Len()
		alone.Set(f, v)
		w.whole(alone)
		if w.err == nil { // remove its braces
			text := w.Bytes()[start:]
			w.Truncate(start + copy(text, text[1:len(text)-1]))
		}
	case f.IsList():
		w.WriteString(`"` + f.TextName() + `":[`)
		for i := range v.List().Len() {
			if i > 0 {
				w.WriteByte(',')
			}
			w.message(v.List().Get(i).Message())
		}
		w.WriteByte(']')
	default:
		w.WriteString(`"` + f.TextName() + `":`)
		w.message(v.Message())
	}
}

func (w *jsonWriter) whole(m protoreflect.Message) {
	var loose []byte
	if loose, w.err = (protojson.MarshalOptions{UseProtoNames: true}).Marshal(m.Interface()); w.err == nil {
		w.err = json.Compact(&w.Buffer, loose) // protojson varies its white space on purpose
	}
}
