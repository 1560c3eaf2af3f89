package files

import (
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
)

// Unnamed creates a private file in dir that disappears when it is closed, or when the process ends in any way.
func Unnamed(dir string) (*os.File, error) {
	path := filepath.Join(dir, ".sett-"+rand.Text())
	if f, err := openUnnamed(path); err == nil {
		return f, nil
	}
	// Some file systems have no such files. A kill before the removal leaves an empty one.
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	if err := os.Remove(path); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}
