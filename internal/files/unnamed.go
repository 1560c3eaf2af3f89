package files

import (
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"runtime"
)

// Unnamed creates a private file in dir that disappears when it is closed, or when the process ends in any way.
func Unnamed(dir string) (*os.File, error) {
	path := filepath.Join(dir, ".sett-"+rand.Text())
	const create = os.O_RDWR | os.O_CREATE | os.O_EXCL
	if runtime.GOOS == "windows" {
		const deleteOnClose = 0x04000000 // FILE_FLAG_DELETE_ON_CLOSE
		return os.OpenFile(path, create|deleteOnClose, 0o600)
	}
	f, err := os.OpenFile(path, create, 0o600) // a kill before the removal leaves an empty file
	if err != nil {
		return nil, err
	}
	if err := os.Remove(path); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}
