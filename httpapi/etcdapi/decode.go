package etcdapi

import (
	"cmp"
	"context"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
)

// Two bytes on the wire can become hundreds in memory. So both encodings measure a request before they decode it.
const (
	// messageBytes is the memory of a decoded message without its strings. A condition or an operation takes partBytes more: its
	// form in a kv.Txn, its result and its response.
	messageBytes = 128
	partBytes    = 384
	// maxScalars bounds the elements of a request's other lists. The only such list has the filters of a watch.
	maxScalars = 1024
	// maxDepth bounds the nesting. In JSON each level of a transaction has a list, an operation and a transaction.
	maxDepth = 3*kv.MaxTxnDepth + 8
	// freeRequestBytes is the memory up to which a message needs no grant. The limit of calls bounds the sum.
	freeRequestBytes = budget.FreeBytes
)

// shape counts the things in an encoded request that take memory when it is decoded.
type shape struct {
	messages int
	parts    int // messages that are elements of lists; only transactions have them
	scalars  int // other elements of lists
}

// bytes returns the memory of the decoded request without its strings.
func (s *shape) bytes() int64 { return int64(s.messages)*messageBytes + int64(s.parts)*partBytes }

// check rejects a request that is beyond a limit, with the part that was counted last at that depth.
func (s *shape) check(depth int) error {
	switch {
	case kv.CheckParts(max(s.parts, s.messages/3)) != nil: // an operation has two messages
		return rpctypes.ErrGRPCTooManyOps
	case depth > maxDepth:
		return kv.Errorf(kv.CodeInvalidArgument, "transactions may be nested %d levels deep at most", kv.MaxTxnDepth)
	case s.scalars > maxScalars:
		return status.Errorf(codes.InvalidArgument, "sett: the request has lists of more than %d values; name each filter once", maxScalars)
	}
	return nil
}

// addProto counts a message of type d in the encoding of protocol buffers. It stops at malformed data, as the decoder does.
func (s *shape) addProto(data []byte, d protoreflect.MessageDescriptor, depth int) error {
	s.messages++
	err := s.check(depth)
	for fields := d.Fields(); err == nil && len(data) > 0; {
		number, kind, tagBytes := protowire.ConsumeTag(data)
		if tagBytes < 0 {
			break
		}
		n := protowire.ConsumeFieldValue(number, kind, data[tagBytes:])
		if n < 0 {
			break
		}
		value := data[tagBytes : tagBytes+n]
		data = data[tagBytes+n:]
		switch f := fields.ByNumber(number); {
		case f == nil:
		case f.Message() != nil && kind == protowire.BytesType:
			if f.IsList() {
				s.parts++
			}
			value, _ = protowire.ConsumeBytes(value)
			err = s.addProto(value, f.Message(), depth+1)
		case f.IsList():
			s.scalars += n // a packed list has at most one element for each byte
			err = s.check(depth)
		}
	}
	return err
}

// addJSON counts a message in JSON. Unknown fields count too.
func (s *shape) addJSON(text []byte) error {
	var inList [maxDepth + 2]bool // for each depth
	depth, last := 0, byte(0)
	for c := range input.Structure(text) {
		switch c {
		case '{', '[':
			s.messages++
			if inList[depth] {
				s.parts++
			}
			depth++
			inList[depth] = c == '['
		case '}', ']':
			depth = max(0, depth-1)
		case ',':
			if inList[depth] && last != '}' {
				s.scalars++
			}
		}
		if err := s.check(depth); err != nil {
			return err
		}
		last = c
	}
	return nil
}

// RecvMsg implements grpc.ServerStream. It provides the grant with which the protocol admits the message. The only request of
// a call stays admitted until the call ends, and one of a stream until the handler asks for the next.
func (x *exchange) RecvMsg(m any) error {
	if !x.method.duplex {
		x.memory = x.call.Memory()
		return x.ServerStream.RecvMsg(m)
	}
	if x.keepMemory != nil && x.keepMemory() {
		x.memory.Release()
	}
	x.memory, x.keepMemory = &budget.Grant{Account: x.call.Memory().Account}, nil
	err := x.ServerStream.RecvMsg(m)
	if x.memory.Held() > 0 { // the handler may have returned already
		x.keepMemory = context.AfterFunc(x.ctx, x.memory.Release)
	}
	return err
}

// admitRequestMemory admits n bytes for a message that is still arriving.
func (x *exchange) admitRequestMemory(n int64) error {
	return gate.AwaitBody(x.memory, func() error { return x.awaitMemory(n) })
}

// awaitMemory admits n bytes for the request. It waits for them while the node has the memory for a waiting call.
func (x *exchange) awaitMemory(n int64) error {
	if x.memory.Grow(n) == nil {
		return nil
	}
	ctx, done := x.conn.Waiting(x.ctx)
	defer done()
	if x.memory.Await(ctx, n) != nil {
		return cmp.Or[error](x.ctx.Err(), budget.Overloaded())
	}
	return nil
}

// decodeWithin admits the memory of a decoded request of that shape, and calls decode. stringBytes bounds its strings. Afterwards
// it returns the memory of the encoded request, which is all that the call held before.
func (x *exchange) decodeWithin(s *shape, stringBytes int, decode func() error) error {
	encoded := x.memory.Held()
	if n := s.bytes() + int64(stringBytes); n > freeRequestBytes {
		if err := x.awaitMemory(n); err != nil {
			return err
		}
	}
	if encoded > 0 {
		defer x.memory.Add(-encoded)
	}
	if err := decode(); err != nil {
		return errMalformed(err)
	}
	return nil
}

func errMalformed(err error) error {
	return status.Errorf(codes.InvalidArgument, "sett: the request is malformed: %.200s", err)
}
