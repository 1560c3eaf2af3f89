package files

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"testing"
)

func TestWritingBackKeepsTheContent(t *testing.T) {
	path, want := filepath.Join(t.TempDir(), "big"), bytes.Repeat([]byte("0123456"), 3<<20)
	err := Write(path, func(f *os.File) error {
		_, err := io.Copy(WritingBack(f), io.LimitReader(bytes.NewReader(want), int64(len(want)))) // in small writes
		return err
	})
	got, readErr := os.ReadFile(path)
	if err != nil || readErr != nil || !bytes.Equal(got, want) {
		t.Errorf("the file differs, with %d of %d bytes: %v, %v", len(got), len(want), err, readErr)
	}
}
