// Package files replaces files so that a crash leaves either all of the old content or all of the new, and measures
// directories.
package files

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// TempSuffix ends the name of the temporary file that a crash during Replace can leave. The next Replace overwrites it.
const TempSuffix = ".tmp"

// Replace replaces the content of the file at path, or creates it. When it returns nil, the new content is durable.
// Only one goroutine may replace a file at a time.
func Replace(path string, data []byte) error {
	f, err := os.OpenFile(path+TempSuffix, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return install(f, path, err)
}

// install closes the temporary file f, and makes it the durable content of path. If written, the result of writing f,
// is an error, it deletes f and returns that error.
func install(f *os.File, path string, written error) error {
	err := written
	if err == nil {
		err = f.Sync()
	}
	if err = cmp.Or(err, f.Close()); err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		_ = os.Remove(f.Name()) // it may hold space on a full disk
		return err
	}
	return Sync(filepath.Dir(path))
}

// PartialSuffix ends the names of the temporary files of Write. They begin with a dot and the name of the file. No other
// program uses this suffix, so abandoned files can be recognised.
const PartialSuffix = ".sett-partial"

// abandonedAfter is how long a temporary file must be unchanged before Write deletes it.
const abandonedAfter = time.Hour

// Write replaces the file at path, or creates it, with what write writes. When it returns nil, the content is durable.
// Only the owner can read the file. Write uses a temporary file of its own in the same directory, so several processes
// may write the same file; the last one wins. It first deletes the temporary files that killed writers have left there.
func Write(path string, write func(*os.File) error) error {
	removePartial(filepath.Dir(path))
	f, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*"+PartialSuffix)
	if err != nil {
		return err
	}
	return install(f, path, write(f))
}

// removePartial deletes the abandoned temporary files in dir. They may fill the disk.
func removePartial(dir string) {
	entries, _ := os.ReadDir(dir) // a directory that can't be listed may still be writable
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), ".") || !strings.HasSuffix(e.Name(), PartialSuffix) {
			continue
		}
		if info, err := e.Info(); err == nil && time.Since(info.ModTime()) > abandonedAfter {
			_ = os.Remove(filepath.Join(dir, e.Name())) // the next Write retries
		}
	}
}

// Within returns path relative to dir, and reports whether path is dir or lies in it. It compares the names and follows no
// links. It reports false if either name is empty.
func Within(dir, path string) (rel string, inside bool) {
	absDir, dirErr := filepath.Abs(dir)
	absPath, pathErr := filepath.Abs(path)
	rel, err := filepath.Rel(absDir, absPath)
	return rel, dir != "" && path != "" && errors.Join(dirErr, pathErr, err) == nil && filepath.IsLocal(rel)
}

// DirBytes returns the disk space that the regular files below dir take. With exts, it counts only files with one of these
// extensions, which include the dot. A missing directory has size 0. Incidental entries and files that are deleted
// meanwhile are not counted.
func DirBytes(dir string, exts ...string) (uint64, error) {
	var sum uint64
	err := Walk(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() && (len(exts) == 0 || slices.Contains(exts, filepath.Ext(path))) {
			var info fs.FileInfo
			if info, err = d.Info(); err == nil {
				sum += uint64(usedBytes(info))
			}
		}
		if errors.Is(err, os.ErrNotExist) {
			return nil
		}
		return err
	})
	if err != nil {
		return 0, fmt.Errorf("size of %s: %w", dir, err)
	}
	return sum, nil
}

// Exists reports whether path is known to exist. A symbolic link exists even if its target doesn't.
func Exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
