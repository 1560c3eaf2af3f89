// Package framing writes and reads checksummed streams of records. Raft snapshots and backup files use it.
// Small files use the part up to the first checksum alone (see Seal).
//
// A stream has a header that the caller defines, records in the format of a Badger backup, and an end record with
// counts and a SHA-256. All numbers are little-endian:
//
//	magic [8]  version u32  length u32               prelude
//	header, length bytes
//	crc32c u32                                       of all preceding bytes
//	[length u64  KVList]…                            Badger backup frames
//	end marker u64                                   no frame is that long
//	keys u64  body bytes u64  sha256 [32]  complete u8  crc32c u32
//
// The SHA-256 covers everything before the end marker. The last checksum covers the end record.
//
// The package does not check the order of records and does not interpret keys and values.
package framing

import (
	"crypto/sha256"
	"hash/crc32"

	"github.com/settkv/sett/kv"
)

// Format describes a kind of stream.
type Format struct {
	Magic   string // 8 bytes
	Version uint32
	// Name names the kind in messages, such as "backup".
	Name string
	// Code is the code of errors about streams that are malformed.
	Code kv.Code
	// MaxHeaderBytes and MaxFrameBytes are limits for the header and for the list of one frame. A record must fit a frame.
	MaxHeaderBytes int
	MaxFrameBytes  int
}

// Record is a key and its value at a version. Badger requires a version above 0.
type Record struct {
	Key, Value []byte
	// Prefix is written as the beginning of the value, so that a writer need not join the two. A Reader never sets it.
	Prefix  []byte
	Version uint64
	// Deleted marks a key that was removed. The record then has no value.
	Deleted bool
}

// Summary describes a stream that was written or read to its end.
type Summary struct {
	// Keys is the number of records.
	Keys uint64
	// BodyBytes is the length of all frames, and Bytes that of the whole stream.
	BodyBytes uint64
	Bytes     uint64
	// SHA256 covers the stream up to its end marker. It is zero if the stream was only measured.
	SHA256 [sha256.Size]byte
}

const (
	// PreludeBytes is the length of magic, version and header length.
	PreludeBytes  = 8 + 4 + 4
	checksumBytes = 4
	// prefixBytes is the length of a frame's length field.
	prefixBytes = 8
	// frameTargetBytes is the length at which a frame is written. Only a frame with a single record is longer.
	frameTargetBytes = 1 << 20
	endMarker        = ^uint64(0)
	endRecordBytes   = 8 + 8 + sha256.Size + 1 + checksumBytes
	endComplete      = 1
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// malformed returns the error for a stream that the Writer would not have written.
func (f *Format) malformed(format string, args ...any) *kv.Error {
	return kv.Errorf(f.Code, f.Name+" "+format, args...)
}
