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
	"encoding/binary"
	"fmt"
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
	// TakesBackup lets a Reader take a body that Badger's Backup has written. Its records have more fields, and its
	// frames have any length; MaxFrameBytes then bounds each record.
	TakesBackup bool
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

// A sealed block is a prelude, a payload and a checksum of both, like the beginning of a stream. Small files consist of
// one such block. Of their Format, only Magic, Version and Name are used.

// Begin returns the prelude of a block. The caller appends the payload and then calls Seal.
func (f *Format) Begin() []byte {
	le := binary.LittleEndian
	return le.AppendUint32(le.AppendUint32([]byte(f.Magic), f.Version), 0)
}

// Seal completes a block that Begin has begun: it sets the length and appends the checksum.
func Seal(b []byte) []byte {
	binary.LittleEndian.PutUint32(b[12:], uint32(len(b)-PreludeBytes))
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// Unseal returns the payload of the block b. The error matches kv.ErrUnknownVersion only if b is intact and has another
// version. Every other error means that b is corrupt.
func (f *Format) Unseal(b []byte) ([]byte, error) {
	le := binary.LittleEndian
	if len(b) < PreludeBytes+checksumBytes || string(b[:8]) != f.Magic {
		return nil, fmt.Errorf("not a %s file", f.Name)
	}
	body := b[:len(b)-checksumBytes]
	switch {
	case le.Uint32(b[len(body):]) != crc32.Checksum(body, castagnoli):
		return nil, fmt.Errorf("%s checksum mismatch", f.Name)
	case le.Uint32(b[8:]) != f.Version:
		return nil, fmt.Errorf("%s format %d: %w", f.Name, le.Uint32(b[8:]), kv.ErrUnknownVersion)
	case uint64(le.Uint32(b[12:])) != uint64(len(body)-PreludeBytes):
		return nil, fmt.Errorf("%s length mismatch", f.Name)
	}
	return body[PreludeBytes:], nil
}
