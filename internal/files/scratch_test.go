package files

import (
	"bytes"
	"math"
	"os"
	"path/filepath"
	"testing"
)

func TestCopySparseKeepsLengthAndSpans(t *testing.T) {
	dir := t.TempDir()
	content := append(bytes.Repeat([]byte("x"), 200_000), make([]byte, 200_000)...)
	from := filepath.Join(dir, "from")
	if err := os.WriteFile(from, content, 0o600); err != nil {
		t.Fatal(err)
	}
	parts := make([]byte, len(content))
	copy(parts[10:], content[:70_000])
	copy(parts[190_000:], content[190_000:])
	for name, c := range map[string]struct {
		spans []Span
		want  []byte
	}{
		"whole": {nil, content},
		"parts": {[]Span{{10, 70_000}, {190_000, math.MaxInt64}}, parts},
	} {
		to := filepath.Join(dir, name)
		if err := CopySparse(from, to, c.spans...); err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(to); err != nil || !bytes.Equal(got, c.want) {
			t.Errorf("%s: the copy of %d bytes differs (%v)", name, len(got), err)
		}
	}
}
