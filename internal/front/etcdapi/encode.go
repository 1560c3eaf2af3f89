package etcdapi

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"io"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// encodeInPieces encodes a big response as protocol buffers, in pieces of about pieceBytes at most. Only the message is
// admitted, so the pieces take its place: they refer to its big values, and it loses the elements of its lists as they
// are copied. The values must never change, and m must not be used again. size is the result of proto.Size.
func encodeInPieces(m proto.Message, size int) ([][]byte, error) {
	e := pieceEncoder{left: size}
	e.fields(m.ProtoReflect())
	e.cut()
	return e.pieces, e.err
}

type pieceEncoder struct {
	pieces [][]byte
	buf    []byte // the start of the next piece
	left   int    // bytes that are in no piece yet
	err    error  // the first one
}

// sized reuses the sizes that proto.Size has left in a message and its parts.
var sized = proto.MarshalOptions{UseCachedSize: true}

// fields appends the fields of m.
func (e *pieceEncoder) fields(m protoreflect.Message) {
	r, _ := m.Interface().(*pb.RangeResponse)
	for i, fields := 0, m.Descriptor().Fields(); i < fields.Len(); i++ {
		f := fields.Get(i)
		switch v := m.Get(f); {
		case !m.Has(f):
		case isBigValue(f, v):
			e.head(f, len(v.Bytes()))
			e.cut()
			e.left -= len(v.Bytes())
			e.pieces = slices.AppendSeq(e.pieces, slices.Chunk(v.Bytes(), pieceBytes))
		case f.Message() == nil || f.IsMap():
			alone := m.New()
			alone.Set(f, v)
			e.whole(alone, proto.Size(alone.Interface()))
		case f.IsList() && r != nil:
			e.keyValues(f, r.Kvs)
		case f.IsList():
			list := v.List()
			empty := list.NewElement()
			for i := range list.Len() {
				e.nested(f, list.Get(i).Message())
				list.Set(i, empty)
			}
		default:
			e.nested(f, v.Message())
		}
	}
}

// keyValues appends and clears the list f. Reflection would take a sixth of the time of a list of keys.
func (e *pieceEncoder) keyValues(f protoreflect.FieldDescriptor, list []*mvccpb.KeyValue) {
	for i, v := range list {
		if list[i] = nil; len(v.Value) > chunkBytes/2 {
			e.nested(f, v.ProtoReflect())
			continue
		}
		size := sized.Size(v)
		e.head(f, size)
		e.reserve(size)
		e.buf = appendNumber(appendNumber(appendNumber(appendBytes(e.buf, 1, v.Key), 2, v.CreateRevision), 3, v.ModRevision), 4, v.Version)
		e.buf = appendNumber(appendBytes(e.buf, 5, v.Value), 6, v.Lease)
	}
}

func appendNumber(b []byte, field protowire.Number, n int64) []byte {
	if n == 0 {
		return b
	}
	return protowire.AppendVarint(protowire.AppendTag(b, field, protowire.VarintType), uint64(n))
}

func appendBytes(b []byte, field protowire.Number, v []byte) []byte {
	if len(v) == 0 {
		return b
	}
	return protowire.AppendBytes(protowire.AppendTag(b, field, protowire.BytesType), v)
}

// isBigValue reports whether v, the value of f, has bytes that are too many to be copied.
func isBigValue(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
	return f.Kind() == protoreflect.BytesKind && !f.IsList() && len(v.Bytes()) > chunkBytes
}

// nested appends m as a value of f.
func (e *pieceEncoder) nested(f protoreflect.FieldDescriptor, m protoreflect.Message) {
	size := sized.Size(m.Interface())
	e.head(f, size)
	if size > chunkBytes {
		e.fields(m)
	} else {
		e.whole(m, size)
	}
}

func (e *pieceEncoder) head(f protoreflect.FieldDescriptor, size int) {
	e.reserve(protowire.SizeTag(f.Number()) + protowire.SizeVarint(uint64(size)))
	e.buf = protowire.AppendVarint(protowire.AppendTag(e.buf, f.Number(), protowire.BytesType), uint64(size))
}

func (e *pieceEncoder) whole(m protoreflect.Message, size int) {
	if e.err == nil {
		e.reserve(size)
		e.buf, e.err = sized.MarshalAppend(e.buf, m.Interface())
	}
}

// reserve begins a new piece unless the current one has space for n more bytes.
func (e *pieceEncoder) reserve(n int) {
	if cap(e.buf)-len(e.buf) < n {
		e.cut()
		e.buf = make([]byte, 0, max(n, min(e.left, pieceBytes)))
	}
}

// cut ends the current piece. The next one gets the rest of its buffer.
func (e *pieceEncoder) cut() {
	if n := len(e.buf); n > 0 {
		e.pieces, e.buf, e.left = append(e.pieces, e.buf[:n:n]), e.buf[n:], e.left-n
	}
}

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
