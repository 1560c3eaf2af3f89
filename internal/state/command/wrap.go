package command

import (
	"crypto/sha256"
	"slices"

	"github.com/settkv/sett/internal/state/codec"
	"github.com/settkv/sett/kv"
)

// HashBytes is the size of a Hash.
const HashBytes = 16

// Hash is the hash of an idempotency key, or of a request.
type Hash [HashBytes]byte

// HashOnce returns a 16-byte hash of an idempotency key. A collision of two keys takes about 2^64 tries, and the hash
// of the request then still differs.
func HashOnce(key string) Hash {
	sum := sha256.Sum256([]byte(key))
	return Hash(sum[:HashBytes])
}

// OnceHead precedes a command that has an idempotency key.
type OnceHead struct {
	Hash       Hash
	Request    Hash
	ReceivedAt uint64 // cluster milliseconds at which a node received the request; 0: unknown
}

// EncodeOnce adds an idempotency key to a command. receivedAt is the cluster time in milliseconds at which a node received
// the request, 0 if unknown.
func EncodeOnce(o kv.Idempotency, receivedAt uint64, cmd []byte) []byte {
	e := codec.Encoder{Buf: make([]byte, 0, len(cmd)+64)}
	encodeOnceHead(&e, o, receivedAt)
	return append(e.Buf, cmd...)
}

// EncodeAlias adds a second idempotency key to a command that already has one. If a result is stored under either key,
// the command counts as a retry. A new result is stored under the second key only while authentication is off.
func EncodeAlias(key string, cmd []byte) []byte {
	h := HashOnce(key)
	return slices.Concat([]byte{KindAlias}, h[:], cmd)
}

func encodeOnceHead(e *codec.Encoder, o kv.Idempotency, receivedAt uint64) {
	h := HashOnce(o.Key)
	e.Byte(KindOnce)
	e.Buf = append(e.Buf, h[:]...)
	e.Buf = append(e.Buf, o.Request[:HashBytes]...)
	e.Uvarint(receivedAt)
}

// DecodeHash reads a Hash.
func DecodeHash(d *codec.Decoder) (h Hash) {
	d.Hash(h[:])
	return h
}

// AppendPermit appends the encoding of p to b.
func AppendPermit(b []byte, p string) []byte { return append(append(b, byte(len(p))), p...) }

// CutPermit decodes the permit at the start of b and returns the bytes after it. ok is false if b is too short.
func CutPermit(b []byte) (p string, rest []byte, ok bool) {
	if len(b) == 0 || len(b) <= int(b[0]) {
		return "", nil, false
	}
	end := 1 + int(b[0])
	return string(b[1:end]), b[end:], true
}

// EncodePermitted encodes a command that applies cmd only if p still holds.
func EncodePermitted(p string, cmd []byte) []byte {
	b := append(make([]byte, 0, 2+len(p)+len(cmd)), KindPermit)
	return append(AppendPermit(b, p), cmd...)
}
