package blackbox

import (
	"fmt"
	"math/rand/v2"
)

// value returns the value of one write. It starts with the key and the number of the write as text.
// The rest is pseudo-random and depends only on them. It does not compress, so that sizes on disk
// are realistic.
func value(key string, seq uint64, sizeBytes int) []byte {
	head := fmt.Appendf(nil, "%s#%d;", key, seq)
	var seed [32]byte
	copy(seed[:], fmt.Sprintf("%d;%s", seq, key))
	tail := make([]byte, max(0, sizeBytes-len(head)))
	_, _ = rand.NewChaCha8(seed).Read(tail) // it never fails
	return append(head, tail...)
}
