package results

import (
	"bytes"
	"testing"
)

func FuzzSequence(f *testing.F) {
	q := sequence{floor: 7, entries: []entry{{7, 1, []byte("result")}, {9, 2, nil}}}
	f.Add(q.append(nil))
	f.Add(q.append(nil)[:20])
	f.Fuzz(func(t *testing.T, b []byte) {
		if q, err := decodeSequence(b); err == nil && !bytes.Equal(q.append(nil), b) {
			t.Fatalf("%x became %x", b, q.append(nil))
		}
	})
}
