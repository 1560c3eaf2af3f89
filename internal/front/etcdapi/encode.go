package etcdapi

import (
	"bytes"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// encodeInPieces encodes a big response as protocol buffers, in pieces of about pieceBytes at most. Only the message is
// admitted, so the pieces take its place: they refer to its big values, and it loses the elements of its lists as they
// are copied. The values must never change, and m must not be used again.
func encodeInPieces(m proto.Message) ([][]byte, error) {
	var e pieceEncoder
	e.fields(m.ProtoReflect())
	e.cut()
	return e.pieces, e.err
}

type pieceEncoder struct {
	pieces [][]byte
	buf    []byte // the start of the next piece
	err    error  // the first one
}

// fields appends the fields of m.
func (e *pieceEncoder) fields(m protoreflect.Message) {
	for i, fields := 0, m.Descriptor().Fields(); i < fields.Len(); i++ {
		f := fields.Get(i)
		switch v := m.Get(f); {
		case !m.Has(f):
		case isBigValue(f, v):
			e.head(f, len(v.Bytes()))
			e.cut()
			e.pieces = slices.AppendSeq(e.pieces, slices.Chunk(v.Bytes(), pieceBytes))
		case f.Message() == nil || f.IsMap():
			alone := m.New()
			alone.Set(f, v)
			e.whole(alone)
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

// isBigValue reports whether v, the value of f, has bytes that are too many to be copied.
func isBigValue(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
	return f.Kind() == protoreflect.BytesKind && !f.IsList() && len(v.Bytes()) > chunkBytes
}

// nested appends m as a value of f.
func (e *pieceEncoder) nested(f protoreflect.FieldDescriptor, m protoreflect.Message) {
	size := proto.Size(m.Interface())
	e.head(f, size)
	if size > chunkBytes {
		e.fields(m)
	} else {
		e.whole(m)
	}
}

func (e *pieceEncoder) head(f protoreflect.FieldDescriptor, size int) {
	e.buf = protowire.AppendVarint(protowire.AppendTag(e.buf, f.Number(), protowire.BytesType), uint64(size))
}

func (e *pieceEncoder) whole(m protoreflect.Message) {
	if e.err == nil {
		e.buf, e.err = proto.MarshalOptions{}.MarshalAppend(e.buf, m.Interface())
	}
	if len(e.buf) >= pieceBytes {
		e.cut()
	}
}

// cut ends the current piece.
func (e *pieceEncoder) cut() {
	if len(e.buf) > 0 {
		e.pieces, e.buf = append(e.pieces, bytes.Clone(e.buf)), e.buf[:0]
	}
}
