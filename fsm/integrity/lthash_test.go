package integrity

import (
	"crypto/aes"
	"encoding/binary"
	"math/rand/v2"
	"testing"

	"github.com/settkv/sett/test/long"
)

// addByDefinition encrypts each counter alone, and adds lane by lane.
func addByDefinition(t *testing.T, h *LtHash, e *LtElement, factor uint16) {
	t.Helper()
	key, err := aes.NewCipher(e[:])
	if err != nil {
		t.Fatal(err)
	}
	var v LtHash
	for i := 0; i < LtHashBytes; i += aes.BlockSize {
		binary.BigEndian.PutUint64(v[i+8:], uint64(i/aes.BlockSize))
		key.Encrypt(v[i:], v[i:])
	}
	for i := 0; i < LtHashBytes; i += 2 {
		binary.LittleEndian.PutUint16(h[i:], binary.LittleEndian.Uint16(h[i:])+factor*binary.LittleEndian.Uint16(v[i:]))
	}
}

// Nodes with different processors compare their hashes.
func TestAllProcessorsGetTheDefinedHash(t *testing.T) {
	var seed [32]byte
	binary.LittleEndian.PutUint64(seed[:], long.Seed(t))
	t.Logf("seed %x", seed[:8])
	random := rand.NewChaCha8(seed)
	var want, native, portable LtHash
	for i := range 2000 {
		var e LtElement
		_, _ = random.Read(e[:])
		factor, change := uint16(plus), native.Add
		if i%3 == 0 {
			factor, change = minus, native.Remove
		}
		change(&e)
		portable.addVectorPortably(&e, factor)
		addByDefinition(t, &want, &e, factor)
		if native != want || portable != want {
			t.Fatalf("after element %x with factor %d: the native hash is right: %t, the portable one: %t", e, factor, native == want, portable == want)
		}
	}
}

func BenchmarkAdd(b *testing.B) {
	var h LtHash
	var e LtElement
	b.Run("native", func(b *testing.B) {
		for b.Loop() {
			h.Add(&e)
		}
	})
	b.Run("portable", func(b *testing.B) {
		for b.Loop() {
			h.addVectorPortably(&e, plus)
		}
	})
}
