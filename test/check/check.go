// Package check has the helpers that the tests of several rigs share. Each ends the test after an error.
package check

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

// Must ends the test unless all errors are nil.
func Must(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// File describes a file or a directory.
type File struct {
	Modified string
	Content  string // the size and a hash; empty for a directory
}

// Files describes dir and everything below it, by relative paths. Two results are equal if nothing has changed.
func Files(t testing.TB, dir string) map[string]File {
	t.Helper()
	files := map[string]File{}
	Must(t, fs.WalkDir(os.DirFS(dir), ".", func(path string, e fs.DirEntry, err error) error {
		Must(t, err)
		info, err := e.Info()
		Must(t, err)
		f := File{Modified: info.ModTime().String()}
		if !e.IsDir() {
			b, err := os.ReadFile(filepath.Join(dir, path))
			Must(t, err)
			f.Content = fmt.Sprintf("%d bytes, %x", len(b), sha256.Sum256(b))
		}
		files[path] = f
		return nil
	}))
	return files
}
