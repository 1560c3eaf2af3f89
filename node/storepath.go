package node

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gofrs/flock"
	"github.com/google/uuid"

	"github.com/settkv/sett/internal/files"
)

// With badger.path, the directory state in the data directory is a link to that path. So the commands for a stopped node find
// the data store without the setting.

// ownerPrefix and a server id are the name of an empty file in badger.path. It tells which server the data store belongs to.
const ownerPrefix = "server-"

// placeData makes the directory state lead to path, locks path, and claims it for the server. An empty path leaves the data
// store where it is. placeData never moves data, and it lets a new node use only an empty directory.
//
// Invariant (one identity, one log): a server never opens the data store of another one. It would apply its log to that
// data, or drop its log because of that store's snapshot.
func (f *dataDir) placeData(path, serverID string) error {
	if err := f.checkMounted(cmp.Or(path, f.path(stateName))); err != nil {
		return err
	}
	owned, err := ownsStore(cmp.Or(path, f.path(stateName)), serverID)
	if err != nil || path == "" {
		return err
	}
	if f.storeLock != nil && !sameFile(f.path(stateName), path) { // a rebuild moves path aside if it is the directory state itself
		_ = f.storeLock.Close() // its directory is no longer in use
		f.storeLock = nil
	}
	if f.storeLock == nil {
		if err := f.lockData(path, owned); err != nil {
			return err
		}
	}
	if owned {
		return nil
	}
	// The file has no content, so it can't be torn or corrupt.
	if err := os.WriteFile(filepath.Join(path, ownerPrefix+serverID), nil, 0o600); err != nil {
		return fmt.Errorf("claim badger.path: %w", err)
	}
	return files.Sync(path)
}

// checkMounted fails if this node has had its data store outside the data directory, and neither that place nor path holds
// anything. A volume that is not mounted looks like this. The error is not corruption, because a rebuild would give up the
// node's identity and fill the disk below the mount point.
func (f *dataDir) checkMounted(path string) error {
	link := f.path(stateName)
	target, _ := os.Readlink(link) // empty unless it is a link
	if log, err := storeEntries(f.path(raftName)); err != nil || target == "" || len(log) == 0 {
		return err
	}
	for _, dir := range []string{link, path} {
		if names, err := storeEntries(dir); err != nil || len(names) > 0 {
			return err
		}
	}
	return fmt.Errorf("this node's data store was in %s (badger.path), which is empty or missing: mount its volume; "+
		"if the data is lost for good, delete the link %s, and the other nodes rebuild this one", target, link)
}

// ownsStore reports whether the server has claimed the data store in dir. It fails if another server has.
func ownsStore(dir, serverID string) (owned bool, err error) {
	names, err := storeEntries(dir)
	for _, name := range names {
		if owner, ok := strings.CutPrefix(name, ownerPrefix); ok && uuid.Validate(owner) == nil && owner != serverID {
			return false, fmt.Errorf("the data store in %s belongs to server %s, but the data directory to server %s: set badger.path to this node's own data store, "+
				"or to an empty directory if the node is new; give each node its own", dir, owner, serverID)
		}
	}
	return slices.Contains(names, ownerPrefix+serverID), err
}

// lockData locks path, and makes the directory state lead to it. owned tells whether this server has claimed path.
func (f *dataDir) lockData(path string, owned bool) error {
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
		if err := f.linkData(path, owned); err != nil {
			return errors.Join(err, lock.Close())
		}
	}
	f.storeLock = lock
	return nil
}

// linkData replaces the directory state, which does not lead to path, by a link to path.
func (f *dataDir) linkData(path string, owned bool) error {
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
	case len(here) > 0 && (!owned || linkErr != nil):
		return fmt.Errorf("the data store is in %s, but badger.path is %s: move the content of the first directory to the second, or unset badger.path", link, path)
	case len(there) > 0 && !owned && logErr != nil:
		return fmt.Errorf("badger.path %s holds %q, but data directory %s is new: choose an empty directory as badger.path, or set data-dir to the directory that belongs to it", path, there[0], f.root)
	}
	target, err := filepath.Abs(path)
	if err != nil {
		return fmt.Errorf("resolve badger.path: %w", err)
	}
	if rel, ok := files.Within(resolved(f.root), resolved(path)); ok {
		target = rel // so that a copy of the data directory does not lead to the original's data
	}
	if err := os.Remove(link); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("link to badger.path: %w", err)
	}
	if err := os.Symlink(target, link); err != nil {
		return fmt.Errorf("link to badger.path: %w", err)
	}
	return errors.Join(files.Sync(filepath.Dir(filepath.Clean(path))), files.Sync(f.root))
}

// discardData deletes the data store that this new data directory has created in path, if any. It removes path too if that
// lies in the directory within.
func (f *dataDir) discardData(path, within string) error {
	if !sameFile(f.path(stateName), path) { // the link is made only to an empty directory
		return nil
	}
	names, err := storeEntries(path)
	for _, name := range names {
		err = errors.Join(err, os.RemoveAll(filepath.Join(path, name)))
	}
	if _, inside := files.Within(resolved(within), resolved(path)); inside {
		err = errors.Join(err, os.Remove(path))
	}
	return err
}

// storeEntries returns the names in the directory of a store, except incidental ones and those of data that was moved aside.
// The directory may be missing.
func storeEntries(dir string) ([]string, error) {
	entries, err := files.ReadDir(dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	var names []string
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), lostPrefix) {
			names = append(names, e.Name())
		}
	}
	return names, nil
}

// resolved returns path without symbolic links, or "" if it does not exist.
func resolved(path string) string {
	abs, err := filepath.Abs(path)
	if err == nil {
		abs, err = filepath.EvalSymlinks(abs)
	}
	if err != nil {
		return ""
	}
	return abs
}

// sameFile reports whether both paths exist and lead to the same file or directory.
func sameFile(a, b string) bool {
	first, err := os.Stat(a)
	if err != nil {
		return false
	}
	second, err := os.Stat(b)
	return err == nil && os.SameFile(first, second)
}

func isLinkedDir(path string) bool {
	if _, err := os.Readlink(path); err != nil {
		return false
	}
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}
