package blackbox

import (
	"bytes"
	"fmt"
	"math/rand/v2"
)

// value returns the value of one write. It starts with the key and the number of the write as text.
// The rest is pseudo-random and depends only on them. It does not compress, so that sizes on disk
// are realistic.
func value(key string, seq uint64, sizeBytes int) []byte {
	var buf bytes.Buffer
	fmt.Fprintf(&buf, "%s#%d;", key, seq)
	if buf.Len() >= sizeBytes {
		return buf.Bytes()
	}
	var seed [32]byte
	copy(seed[:], fmt.Sprintf("%d;%s", seq, key))
	tail := make([]byte, sizeBytes-buf.Len())
	// ChaCha8.Read never fails.
	_, _ = rand.NewChaCha8(seed).Read(tail)
	buf.Write(tail)
	return buf.Bytes()
}

func matchesValue(r *Record, got []byte) bool {
	return bytes.Equal(got, value(r.Key, r.Seq, r.SizeBytes))
}
