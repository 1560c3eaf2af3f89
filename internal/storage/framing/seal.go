package framing

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/settkv/sett/kv"
)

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
