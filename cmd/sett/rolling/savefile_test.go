package rolling

import (
	"io"
	"os"
	"path/filepath"
	"testing"
)

// A link stays, and its file is replaced. Otherwise sett export /dev/stdout > FILE, run by root, would replace /dev/stdout.
func TestWriteWholeKeepsLinks(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file, link := filepath.Join(dir, "file"), filepath.Join(dir, "link")
	if err := os.WriteFile(file, []byte("former content"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(file, link); err != nil {
		t.Fatal(err)
	}
	if err := WriteWhole(link, func(w io.Writer) error {
		_, err := io.WriteString(w, "new")
		return err
	}); err != nil {
		t.Fatal(err)
	}
	if to, err := os.Readlink(link); to != file || err != nil {
		t.Errorf("the link leads to %q, %v", to, err)
	}
	if b, err := os.ReadFile(file); string(b) != "new" || err != nil {
		t.Errorf("the file has %q, %v", b, err)
	}
}
