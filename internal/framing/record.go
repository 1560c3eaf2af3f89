package framing

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math/bits"
)

// Records are elements of Badger's protocol-buffer KVList, so plain Badger's DB.Load can read a sequence of frames. This
// file encodes and decodes them by hand, because the generated decoder allocates a large struct for every two bytes of
// hostile input, and copies every key and value.
const (
	// The field tags of Badger's pb.KVList and pb.KV that frames use.
	tagListKV    = 1<<3 | 2
	tagKVKey     = 1<<3 | 2
	tagKVValue   = 2<<3 | 2
	tagKVVersion = 4 << 3
	tagKVMeta    = 6<<3 | 2
	// metaDeleted is Badger's tombstone bit.
	metaDeleted = 1
)

// uvarintBytes returns the length of n as a varint, which holds 7 bits in each byte.
func uvarintBytes(n uint64) int { return (bits.Len64(n|1) + 6) / 7 }

func fieldBytes(n int) int { return 1 + uvarintBytes(uint64(n)) + n }

func kvBytes(r *Record) int {
	size := fieldBytes(len(r.Key)) + 1 + uvarintBytes(r.Version)
	if n := len(r.Prefix) + len(r.Value); n > 0 {
		size += fieldBytes(n)
	}
	if r.Deleted {
		size += 3
	}
	return size
}

// recordBytes returns the length of r's encoding.
func recordBytes(r *Record) int { return fieldBytes(kvBytes(r)) }

// appendHead appends the part of r's encoding before r.Value.
func appendHead(dst []byte, r *Record) []byte {
	dst = binary.AppendUvarint(append(dst, tagListKV), uint64(kvBytes(r)))
	dst = binary.AppendUvarint(append(dst, tagKVKey), uint64(len(r.Key)))
	dst = append(dst, r.Key...)
	if n := len(r.Prefix) + len(r.Value); n > 0 {
		dst = binary.AppendUvarint(append(dst, tagKVValue), uint64(n))
	}
	return append(dst, r.Prefix...)
}

// appendTail appends the part of r's encoding after its value.
func appendTail(dst []byte, r *Record) []byte {
	dst = binary.AppendUvarint(append(dst, tagKVVersion), r.Version)
	if r.Deleted {
		dst = append(dst, tagKVMeta, 1, metaDeleted)
	}
	return dst
}

// AppendRecord appends r to the list of a frame.
func AppendRecord(dst []byte, r *Record) []byte {
	return appendTail(append(appendHead(dst, r), r.Value...), r)
}

// takeRecord removes the first record from list, which must not be empty. Key and value are slices of list. takeRecord
// accepts only the encoding that AppendRecord writes, so that equal records have equal bytes.
func takeRecord(list []byte) (r Record, rest []byte, err error) {
	b, rest, ok := takeField(list, tagListKV)
	if !ok {
		return Record{}, nil, errors.New("invalid list element")
	}
	if r.Key, b, ok = takeField(b, tagKVKey); !ok || len(r.Key) == 0 {
		return Record{}, nil, errors.New("record without a key")
	}
	if len(b) > 0 && b[0] == tagKVValue {
		if r.Value, b, ok = takeField(b, tagKVValue); !ok || len(r.Value) == 0 {
			return Record{}, nil, errors.New("invalid value")
		}
	}
	b, tagged := bytes.CutPrefix(b, []byte{tagKVVersion})
	if r.Version, b, ok = takeUvarint(b); !tagged || !ok || r.Version == 0 {
		return Record{}, nil, errors.New("record without a version")
	}
	if r.Deleted = len(b) > 0; r.Deleted && (string(b) != string([]byte{tagKVMeta, 1, metaDeleted}) || len(r.Value) > 0) {
		return Record{}, nil, errors.New("invalid tombstone")
	}
	return r, rest, nil
}

// takeField removes a length-delimited field with the given tag from the beginning of b.
func takeField(b []byte, tag byte) (field, rest []byte, ok bool) {
	if len(b) == 0 || b[0] != tag {
		return nil, b, false
	}
	n, rest, ok := takeUvarint(b[1:])
	if !ok || n > uint64(len(rest)) {
		return nil, b, false
	}
	return rest[:n:n], rest[n:], true
}

// takeUvarint removes a varint from the beginning of b. It rejects a varint that is longer than necessary.
func takeUvarint(b []byte) (v uint64, rest []byte, ok bool) {
	v, n := binary.Uvarint(b)
	if n <= 0 || n != uvarintBytes(v) {
		return 0, b, false
	}
	return v, b[n:], true
}
