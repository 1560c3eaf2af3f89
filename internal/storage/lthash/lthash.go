// Package lthash is the set hash LtHash (Lewi, Kim, Maykov, Weis: "Securing Update Propagation with Homomorphic Hashing",
// 2019) with 1024 lanes of 16 bits.
//
// An element is the key of AES-256 in counter mode, from a counter of zero, and the key stream is the element's vector. The hash
// of a set is the lane-wise sum of its elements' vectors. So the cost of adding or removing an element does not depend on the
// size of the set, and the order of the elements does not matter.
package lthash

import (
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"sync"
)

// Size is the length of a Hash in bytes.
const Size = 2048

// Hash is the hash of a set: its lanes, each in little-endian order. The zero value is the hash of the empty set.
type Hash [Size]byte

// Element is a member of a set, usually a SHA-256.
type Element = [32]byte

// The factors of a vector, modulo 2^16.
const (
	plus  = 1
	minus = 0xffff
)

// Add adds e to the set.
func (h *Hash) Add(e *Element) { h.addVector(e, plus) }

// Remove undoes Add.
func (h *Hash) Remove(e *Element) { h.addVector(e, minus) }

var (
	zero    Hash
	vectors = sync.Pool{New: func() any { return new(Hash) }}
)

// addVectorPortably is addVector for all processors.
func (h *Hash) addVectorPortably(e *Element, factor uint16) {
	block, err := aes.NewCipher(e[:])
	if err != nil {
		panic(err) // the key length is fixed
	}
	v, _ := vectors.Get().(*Hash)
	defer vectors.Put(v)
	cipher.NewCTR(block, zero[:aes.BlockSize]).XORKeyStream(v[:], zero[:])
	// Four lanes at a time. The highest bit of each is computed apart, so that no carry reaches the next lane.
	const high = 0x8000800080008000
	for i := 0; i < Size; i += 8 {
		x, y := binary.LittleEndian.Uint64(h[i:]), binary.LittleEndian.Uint64(v[i:])
		if factor == plus {
			x = (x&^high + y&^high) ^ (x^y)&high
		} else {
			x = ((x | high) - y&^high) ^ (x^^y)&high
		}
		binary.LittleEndian.PutUint64(h[i:], x)
	}
}
