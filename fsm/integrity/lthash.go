package integrity

import (
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"sync"
)

// LtHashBytes is the length of a Hash in bytes.
const LtHashBytes = 2048

// LtHash is the hash of a set: its lanes, each in little-endian order. The zero value is the hash of the empty set.
type LtHash [LtHashBytes]byte

// LtElement is a member of a set, usually a SHA-256.
type LtElement = [32]byte

// The factors of a vector, modulo 2^16.
const (
	plus  = 1
	minus = 0xffff
)

// Add adds e to the set.
func (h *LtHash) Add(e *LtElement) { h.addVector(e, plus) }

// Remove undoes Add.
func (h *LtHash) Remove(e *LtElement) { h.addVector(e, minus) }

var (
	zero    LtHash
	vectors = sync.Pool{New: func() any { return new(LtHash) }}
)

// addVectorPortably is addVector for all processors.
func (h *LtHash) addVectorPortably(e *LtElement, factor uint16) {
	block, err := aes.NewCipher(e[:])
	if err != nil {
		panic(err) // the key length is fixed
	}
	v, _ := vectors.Get().(*LtHash)
	defer vectors.Put(v)
	cipher.NewCTR(block, zero[:aes.BlockSize]).XORKeyStream(v[:], zero[:])
	// Four lanes at a time. The highest bit of each is computed apart, so that no carry reaches the next lane.
	const high = 0x8000800080008000
	for i := 0; i < LtHashBytes; i += 8 {
		x, y := binary.LittleEndian.Uint64(h[i:]), binary.LittleEndian.Uint64(v[i:])
		if factor == plus {
			x = (x&^high + y&^high) ^ (x^y)&high
		} else {
			x = ((x | high) - y&^high) ^ (x^^y)&high
		}
		binary.LittleEndian.PutUint64(h[i:], x)
	}
}
