package etcdapi

import (
	"bytes"
	"testing"
)

// pieceRecorder notes the size of the biggest write.
type pieceRecorder struct {
	all     []byte
	biggest int
}

func (r *pieceRecorder) Write(p []byte) (int, error) {
	r.all, r.biggest = append(r.all, p...), max(r.biggest, len(p))
	return len(p), nil
}

func TestBigResponseIsEncodedInPartsWithTheSameJSON(t *testing.T) {
	t.Parallel()
	m, _ := bigResponse(bytes.Repeat([]byte("0123456"), 1<<20))
	var sent pieceRecorder
	parts, whole := jsonWriter{to: &sent}, jsonWriter{}
	parts.message(m.ProtoReflect())
	whole.whole(m.ProtoReflect())
	if _, err := parts.WriteTo(&sent); err != nil || parts.err != nil || !bytes.Equal(sent.all, whole.Bytes()) {
		t.Errorf("%d bytes in parts differ from %d at once: %v, %v", len(sent.all), whole.Len(), err, parts.err)
	}
	if sent.biggest > 3*chunkBytes {
		t.Errorf("%d of %d bytes were in memory at once", sent.biggest, len(sent.all))
	}
}
