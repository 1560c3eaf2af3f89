package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/gofrs/flock"

	"github.com/settkv/sett/internal/files"
)

// With badger.path, the folder state in the data folder is a link to that path. So the commands for a stopped node find
// the data store without the setting.

// placeData makes the folder state lead to path, and locks path. An empty path leaves the data store where it is. placeData
// never moves data, and it lets a new node use only an empty folder.
func (f *folder) placeData(path string) error {
	if path == "" || f.storeLock != nil {
		return nil
	}
	link := f.path(stateName)
	if err := os.MkdirAll(path, 0o700); err != nil {
		return fmt.Errorf("create badger.path: %w", err)
	}
	lock := flock.New(path, flock.SetFlag(os.O_RDONLY))
	switch ok, err := lock.TryLock(); {
	case err != nil:
		return fmt.Errorf("lock badger.path: %w", err)
	case !ok:
		return fmt.Errorf("badger.path %s is in use by another process: give each node its own", path)
	}
	if !sameFile(link, path) {
		if err := f.linkData(path); err != nil {
			return errors.Join(err, lock.Close())
		}
	}
	f.storeLock = lock
	return nil
}

// linkData replaces the folder state, which does not lead to path, by a link to path.
func (f *folder) linkData(path string) error {
	link := f.path(stateName)
	here, err := storeEntries(link)
	if err != nil {
		return err
	}
	there, err := storeEntries(path)
	if err != nil {
		return err
	}
	_, linkErr := os.Readlink(link)
	_, logErr := os.Lstat(f.path(raftName))
	switch {
	case len(here) > 0 && (len(there) == 0 || linkErr != nil):
		return fmt.Errorf("the data store is in %s, but badger.path is %s: move the content of the first folder to the second, or unset badger.path", link, path)
	case len(there) > 0 && logErr != nil:
		return fmt.Errorf("badger.path %s holds %q, but data folder %s is new: empty badger.path, or set data-dir to the folder that belongs to it", path, there[0], f.dir)
	}
	target, err := filepath.Abs(path)
	if err != nil {
		return fmt.Errorf("resolve badger.path: %w", err)
	}
	if rel, ok := relativeTo(f.dir, path); ok {
		target = rel // so that a copy of the data folder does not lead to the original's data
	}
	if err := os.Remove(link); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("link to badger.path: %w", err)
	}
	if err := os.Symlink(target, link); err != nil {
		return fmt.Errorf("link to badger.path: %w", err)
	}
	return errors.Join(files.Sync(filepath.Dir(filepath.Clean(path))), files.Sync(f.dir))
}

// storeEntries returns the names in the folder of a store, except those of data that was moved aside. The folder may be missing.
func storeEntries(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	var names []string
	for _, e := range entries {
		if e.Name() != "lost+found" && !strings.HasPrefix(e.Name(), lostPrefix) {
			names = append(names, e.Name())
		}
	}
	return names, nil
}

// relativeTo returns path relative to dir, and reports whether it lies in dir. Both must exist.
func relativeTo(dir, path string) (string, bool) {
	var resolved [2]string
	for i, p := range []string{dir, path} {
		abs, err := filepath.Abs(p)
		if err == nil {
			resolved[i], err = filepath.EvalSymlinks(abs)
		}
		if err != nil {
			return "", false
		}
	}
	rel, err := filepath.Rel(resolved[0], resolved[1])
	return rel, err == nil && filepath.IsLocal(rel)
}

// sameFile reports whether both paths exist and lead to the same file or folder.
func sameFile(a, b string) bool {
	first, err := os.Stat(a)
	if err != nil {
		return false
	}
	second, err := os.Stat(b)
	return err == nil && os.SameFile(first, second)
}

// isLinkedFolder reports whether path is a link to a folder.
func isLinkedFolder(path string) bool {
	if _, err := os.Readlink(path); err != nil {
		return false
	}
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}
