package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/gofrs/flock"

	"github.com/settkv/sett/test/check"
)

// awaitUnlocked blocks until the closed databases in root are unlocked. Badger unlocks a directory by closing it, and a
// process that another test is starting has a copy of the descriptor until its exec.
func awaitUnlocked(t *testing.T, root string) {
	t.Helper()
	check.Must(t, filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.IsDir() {
			return err
		}
		lock := flock.New(path, flock.SetFlag(os.O_RDONLY))
		return errors.Join(lock.Lock(), lock.Unlock())
	}))
}
