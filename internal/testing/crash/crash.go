// Package crash copies and corrupts the files of running databases, so that tests can simulate crashes and bad disks.
package crash

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// Copy copies the directory of a running database to to. The copy is what a crash at that moment would leave. Copy
// starts again if files are created or deleted meanwhile.
func Copy(from, to string) error {
	for {
		before, err := files(from)
		if err != nil {
			return err
		}
		copied := os.CopyFS(to, os.DirFS(from))
		after, err := files(from)
		if err != nil {
			return err
		}
		if copied == nil && slices.Equal(before, after) {
			return nil
		}
		if copied != nil && !errors.Is(copied, fs.ErrNotExist) {
			return copied
		}
		if err := os.RemoveAll(to); err != nil {
			return err
		}
	}
}

func files(dir string) (names []string, err error) {
	err = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if path != dir && errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		names = append(names, path)
		return err
	})
	return names, err
}
