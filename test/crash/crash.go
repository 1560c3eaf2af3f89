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
// starts again if files are created, written or deleted meanwhile, because it would otherwise mix two moments.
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

// version changes with each write to a file.
type version struct {
	path           string
	size, modified int64
}

func files(dir string) (all []version, err error) {
	err = filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		var info fs.FileInfo
		if err == nil {
			info, err = entry.Info()
		}
		if err == nil {
			all = append(all, version{path, info.Size(), info.ModTime().UnixNano()})
		} else if path != dir && errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
	return all, err
}
