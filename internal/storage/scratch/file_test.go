package scratch

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/settkv/sett/test/check"
)

func filled(t *testing.T, dir string, content []byte) *File {
	t.Helper()
	f, err := Open(dir)
	check.Must(t, err)
	t.Cleanup(func() { check.Must(t, f.Close()) })
	for part := range slices.Chunk(content, pieceBytes+7) {
		_, err := f.Write(part)
		check.Must(t, err)
	}
	return f
}

func TestReadsAtAnyOffset(t *testing.T) {
	content := bytes.Repeat([]byte("0123456789a"), pieceBytes/4)
	f := filled(t, t.TempDir(), content)
	for _, at := range []int64{0, 1, 15, 16, 17, pieceBytes + 7, f.Size() - 1, f.Size()} {
		got := make([]byte, len(content)+1)
		n, err := f.ReadAt(got, at)
		if err != io.EOF || !bytes.Equal(got[:n], content[at:]) {
			t.Errorf("at %d: %d bytes that differ, or %v", at, n, err)
		}
	}
	if _, err := f.ReadAt(make([]byte, 1), -1); err == nil {
		t.Error("a negative offset was read")
	}
	check.Must(t, f.Close())
}

func TestFileHasNoNameAndItsOwnKey(t *testing.T) {
	dir, content := t.TempDir(), []byte("a top secret value")
	seen := [][]byte{content}
	for range 2 {
		stored := make([]byte, len(content))
		_, err := filled(t, dir, content).file.ReadAt(stored, 0)
		check.Must(t, err)
		if bytes.Contains(bytes.Join(seen, nil), stored) {
			t.Errorf("the disk has %q", stored)
		}
		seen = append(seen, stored)
	}
	if names, err := os.ReadDir(dir); err != nil || len(names) > 0 {
		t.Errorf("the directory has %v (%v)", names, err)
	}
}

func TestErrorNamesTMPDIR(t *testing.T) {
	t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "missing"))
	if _, err := Open(""); err == nil || !strings.Contains(err.Error(), "set TMPDIR") {
		t.Errorf("got %v", err)
	}
}
