package files

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"strings"
)

const (
	// sharedMemory is writable in containers whose root file system is read-only.
	sharedMemory = "/dev/shm"

	tempSuffix  = ".sett-temp"
	tempLock    = "lock"
	tempContent = "content"
)

// TempDir is a private temporary directory. If its process is killed, the next OpenTempDir in the same place
// removes it.
//
// The process holds a lock on PREFIX123.sett-temp/lock, and only then creates PREFIX123.sett-temp/content. So a
// directory with content and a free lock is abandoned.
type TempDir struct {
	// Path is the directory for the caller's files.
	Path string
	lock *os.File
}

// OpenTempDir creates a TempDir whose name begins with prefix. The parent "" means TMPDIR, or shared memory if that is
// not set and the system's directory is not writable. The caller must close it.
func OpenTempDir(parent, prefix string) (*TempDir, error) {
	d, err := openTempDir(cmp.Or(parent, os.TempDir()), prefix)
	if err != nil && parent == "" && os.Getenv("TMPDIR") == "" {
		if d, err := openTempDir(sharedMemory, prefix); err == nil {
			return d, nil
		}
	}
	return d, err
}

func openTempDir(parent, prefix string) (*TempDir, error) {
	entries, _ := os.ReadDir(parent) // a directory that can't be listed may still be writable
	for _, e := range entries {
		if e.IsDir() && strings.HasSuffix(e.Name(), tempSuffix) {
			removeAbandoned(filepath.Join(parent, e.Name()))
		}
	}
	root, err := os.MkdirTemp(parent, prefix+"*"+tempSuffix)
	if err != nil {
		return nil, err
	}
	d := &TempDir{Path: filepath.Join(root, tempContent)}
	d.lock, err = os.Create(filepath.Join(root, tempLock))
	if err == nil {
		_ = tryLock(d.lock) // where locks fail, removeAbandoned removes nothing
		err = os.Mkdir(d.Path, 0o700)
	}
	if err != nil {
		return nil, errors.Join(err, d.Close())
	}
	return d, nil
}

// removeAbandoned removes the TempDir at root if it belongs to this user and its process has ended.
func removeAbandoned(root string) {
	d := TempDir{Path: filepath.Join(root, tempContent)}
	if !isOwn(root) || !isOwn(d.Path) {
		return
	}
	lock, err := os.OpenFile(filepath.Join(root, tempLock), os.O_RDWR, 0)
	if err != nil {
		return
	}
	defer lock.Close()
	if err := tryLock(lock); err == nil {
		d.lock = lock
		_ = d.Close() // the next call tries again
	}
}

// Close removes the directory.
func (d *TempDir) Close() error {
	err := os.RemoveAll(d.Path)
	_ = d.lock.Close() // nothing was written
	if err != nil {
		return err // the lock file stays, so that the next OpenTempDir tries again
	}
	return os.RemoveAll(filepath.Dir(d.Path))
}
