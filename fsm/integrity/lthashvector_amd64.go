//go:build !purego

package integrity

import "golang.org/x/sys/cpu"

// addVector adds the vector of e, multiplied by factor.
//
// crypto/aes is made for few keys: it allocates for each one, and derives the keys for decryption too. Here each key
// encrypts only 2 KiB, and an overwrite needs four.
func (h *LtHash) addVector(e *LtElement, factor uint16) {
	if cpu.X86.HasAES {
		addVectorAESNI(h, e, factor)
	} else {
		h.addVectorPortably(e, factor)
	}
}

//go:noescape
func addVectorAESNI(h *LtHash, e *[32]byte, factor uint16)
