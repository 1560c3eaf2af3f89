package etcdapi

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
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

const (
	// copiedBytes is the size up to which the value of a key is copied into its response.
	copiedBytes = 512
	// The buffers of a response double in size from minBufferBytes to maxBufferBytes.
	minBufferBytes = 512
	maxBufferBytes = 32 << 10
	// kvsField is the number of RangeResponse.Kvs.
	kvsField = 2
)

// pieceEncoder encodes a big response as protocol buffers, in pieces of about pieceBytes at most. Only the message is
// admitted, so the pieces take its place: they refer to its longer values, and it loses the elements of its lists as
// they are copied. The values must never change. The zero value is ready for use.
type pieceEncoder struct {
	pieces      [][]byte
	cutBytes    int    // in pieces
	buf         []byte // the start of the next piece
	bufferBytes int    // of the last buffer
	err         error  // the first one
}

// finish appends the fields of m and returns all pieces. proto.Size must have seen m, which must not be used again.
func (e *pieceEncoder) finish(m proto.Message) ([][]byte, error) {
	e.fields(m.ProtoReflect())
	e.cut()
	return e.pieces, e.err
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
			e.refer(f.Number(), v.Bytes())
		case f.Message() == nil || f.IsMap():
			alone := m.New()
			alone.Set(f, v)
			e.whole(alone, proto.Size(alone.Interface()))
		case f.IsList() && r != nil: // reflection would take a sixth of the time of a list of keys
			for i, v := range r.Kvs {
				e.keyValue(kvsField, v)
				r.Kvs[i] = nil
			}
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

// keyValue appends v, which may be nil, as a field. It keeps only v.Value.
func (e *pieceEncoder) keyValue(field protowire.Number, v *mvccpb.KeyValue) {
	if v == nil {
		return
	}
	size := sizeOfBytes(v.Key) + sizeOfNumber(v.CreateRevision) + sizeOfNumber(v.ModRevision) +
		sizeOfNumber(v.Version) + sizeOfBytes(v.Value) + sizeOfNumber(v.Lease)
	e.head(field, size)
	copied := len(v.Value) <= copiedBytes
	if !copied {
		size -= len(v.Value)
	}
	e.reserve(size)
	b := appendNumber(appendBytes(e.buf, 1, v.Key), 2, v.CreateRevision)
	e.buf = appendNumber(appendNumber(b, 3, v.ModRevision), 4, v.Version)
	if copied {
		e.buf = appendBytes(e.buf, 5, v.Value)
	} else {
		e.refer(5, v.Value)
	}
	e.buf = appendNumber(e.buf, 6, v.Lease)
}

// refer appends v as a field, without a copy.
func (e *pieceEncoder) refer(field protowire.Number, v []byte) {
	e.head(field, len(v))
	e.cut()
	e.cutBytes += len(v)
	for piece := range slices.Chunk(v, pieceBytes) {
		e.pieces = append(e.pieces, piece)
	}
}

// sizeOfNumber and sizeOfBytes return the size of a field whose number is below 16.
func sizeOfNumber(n int64) int {
	if n == 0 {
		return 0
	}
	return 1 + protowire.SizeVarint(uint64(n))
}

func sizeOfBytes(v []byte) int { return sizeOfNumber(int64(len(v))) + len(v) }

func appendNumber(b []byte, field protowire.Number, n int64) []byte {
	if n == 0 {
		return b
	}
	return binary.AppendUvarint(appendTag(b, field, protowire.VarintType), uint64(n))
}

func appendBytes(b []byte, field protowire.Number, v []byte) []byte {
	if len(v) == 0 {
		return b
	}
	return append(binary.AppendUvarint(appendTag(b, field, protowire.BytesType), uint64(len(v))), v...)
}

// appendTag equals protowire.AppendTag, but the compiler inlines all of it.
func appendTag(b []byte, field protowire.Number, t protowire.Type) []byte {
	return binary.AppendUvarint(b, protowire.EncodeTag(field, t))
}

// isBigValue reports whether v, the value of f, has bytes that are too many to be copied.
func isBigValue(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
	return f.Kind() == protoreflect.BytesKind && !f.IsList() && len(v.Bytes()) > chunkBytes
}

// nested appends m as a value of f.
func (e *pieceEncoder) nested(f protoreflect.FieldDescriptor, m protoreflect.Message) {
	if v, ok := m.Interface().(*mvccpb.KeyValue); ok {
		e.keyValue(f.Number(), v)
		return
	}
	size := sized.Size(m.Interface())
	e.head(f.Number(), size)
	switch event, ok := m.Interface().(*mvccpb.Event); {
	case ok:
		e.reserve(sizeOfNumber(int64(event.Type)))
		e.buf = appendNumber(e.buf, 1, int64(event.Type))
		e.keyValue(2, event.Kv)
		e.keyValue(3, event.PrevKv)
	case size > chunkBytes:
		e.fields(m)
	default:
		e.whole(m, size)
	}
}

func (e *pieceEncoder) head(field protowire.Number, size int) {
	e.reserve(protowire.SizeTag(field) + protowire.SizeVarint(uint64(size)))
	e.buf = binary.AppendUvarint(appendTag(e.buf, field, protowire.BytesType), uint64(size))
}

func (e *pieceEncoder) whole(m protoreflect.Message, size int) {
	if e.err == nil && size > maxBufferBytes/8 { // a buffer of its own, so that the others waste little
		e.cut()
		rest := e.buf
		e.buf, e.err = sized.Marshal(m.Interface())
		e.cut()
		e.buf = rest
	} else if e.err == nil {
		e.reserve(size)
		e.buf, e.err = sized.MarshalAppend(e.buf, m.Interface())
	}
}

// reserve begins a new piece unless the current one has space for n more bytes.
func (e *pieceEncoder) reserve(n int) {
	if cap(e.buf)-len(e.buf) < n {
		e.cut()
		e.bufferBytes = min(max(2*e.bufferBytes, minBufferBytes), maxBufferBytes)
		e.buf = make([]byte, 0, max(n, e.bufferBytes))
	}
}

// cut ends the current piece. The next one gets the rest of its buffer.
func (e *pieceEncoder) cut() {
	if n := len(e.buf); n > 0 {
		e.pieces = append(e.pieces, e.buf[:n:n])
		e.buf = e.buf[n:]
		e.cutBytes += n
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
