package framing

import (
	"encoding/binary"
	"hash/crc32"
)

// The data store appends a checksum of key and value to each value, so a Backup of its database has them too.

// AppendStored appends the stored form of a value to dst.
func AppendStored(dst, key, value []byte) []byte {
	return binary.LittleEndian.AppendUint32(append(dst, value...), valueChecksum(key, value))
}

// CutStored returns the value, as a slice of its stored form. ok is false if the checksum does not match.
func CutStored(key, stored []byte) (value []byte, ok bool) {
	n := len(stored) - checksumBytes
	if n < 0 || binary.LittleEndian.Uint32(stored[n:]) != valueChecksum(key, stored[:n]) {
		return nil, false
	}
	return stored[:n:n], true
}

func valueChecksum(key, value []byte) uint32 {
	return crc32.Update(crc32.Checksum(key, castagnoli), castagnoli, value)
}
