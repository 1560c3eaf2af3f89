package main

// No system call replaces several files at once, but a rename replaces a symbolic link. So the directory of sync --to
// is a link, and each step builds a new version beside it:
//
//	conf -> .conf.sett/rev-17-123/files
//	.conf.sett/lock                 is held by the running sync
//	.conf.sett/rev-17-123/files/    unchanged files are hard links to those of the version before
//	.conf.sett/rev-17-123/written   names all that Sett may delete in files/, and is written first
//	.conf.sett/rev-17-123/pending   exists until the command has succeeded
//
// A version is durable before the link names it, so a crash leaves the old files or the new ones. The previous version
// stays until the next step, for readers that have entered it.

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gofrs/flock"
	"golang.org/x/sync/errgroup"

	"github.com/settkv/sett/internal/files"
)

// parallelSyncs is the number of files that are synced at once, so that they share the disk's flushes.
const parallelSyncs = 64

// syncedDir is the directory of sync --to. Its caller must close the lock.
type syncedDir struct {
	path, store   string
	mode, dirMode fs.FileMode
	group         int // of new files
	lock          *flock.Flock
}

// openSyncedDir locks the directory at path, which need not exist. mode is that of its files.
func openSyncedDir(path string, mode fs.FileMode) (*syncedDir, error) {
	path, err := filepath.Abs(path)
	parent, name := filepath.Split(path)
	d := &syncedDir{path: path, store: parent + "." + name + ".sett", mode: mode, group: os.Getegid()}
	d.dirMode = 0o700 | mode&0o044 | mode&0o044>>2 // whoever may read the files may enter
	if info, err := os.Stat(parent); err == nil && info.Mode()&fs.ModeSetgid != 0 {
		d.dirMode |= fs.ModeSetgid // it passes the parent's group on
		_, d.group = files.Owner(info)
	}
	_, foreign := d.current()
	if err := cmp.Or(err, foreign, d.checkRights(d.path), d.checkRights(d.store)); err != nil {
		return nil, err
	}
	if err := cmp.Or(os.MkdirAll(parent, 0o755), os.MkdirAll(d.store, d.dirMode)); err != nil {
		return nil, fmt.Errorf("the versions of %q are kept beside it: %w", path, err)
	}
	d.lock = flock.New(d.store + "/lock")
	if locked, err := d.lock.TryLock(); !locked {
		return nil, cmp.Or(err, fmt.Errorf("another sett sync writes to %q; stop it, or use another directory", path))
	}
	return d, nil
}

// checkRights refuses to take path from its owner, or to replace a prepared directory by one that more users can read.
func (d *syncedDir) checkRights(path string) error {
	info, err := os.Lstat(path)
	if err != nil {
		return nil //nolint:nilerr // it is new, or the first write reports the error
	}
	user, group := files.Owner(info)
	if user != os.Geteuid() {
		return fmt.Errorf("%q belongs to the user %d, who would lose it; run sett sync as that user", path, user)
	}
	allowed := info.Mode() | 0o700
	if group != d.group { // the new group had the rights of others
		allowed = allowed&^0o070 | allowed&0o007<<3
	}
	if path == d.path && info.IsDir() && d.dirMode.Perm()&^allowed != 0 {
		return fmt.Errorf("with this --mode, a link that more users can read would replace %q; name a directory "+
			"within it, such as %q", path, path+"/sett")
	}
	return nil
}

// isLocked reports whether the lock's file is still in its place.
func (d *syncedDir) isLocked() bool {
	held, err := d.lock.Stat()
	named, gone := os.Stat(d.lock.Path())
	return err == nil && gone == nil && os.SameFile(held, named)
}

// current returns the version to which the link leads, or "" if the path is absent or an empty directory.
func (d *syncedDir) current() (string, error) {
	target, notLink := os.Readlink(d.path)
	if version := filepath.Join(d.path, "..", target, ".."); notLink == nil && filepath.Dir(version) == d.store {
		return version, nil
	}
	entries, err := os.ReadDir(d.path)
	if notLink != nil && len(entries) == 0 && (err == nil || errors.Is(err, fs.ErrNotExist)) {
		return "", nil
	}
	return "", cmp.Or(err, fmt.Errorf("%q exists, and sett sync has not written it; name a new or empty directory, "+
		"such as %q", d.path, d.path+"/sett"))
}

// update gives the directory the files of state, in one step. It reports whether they differed.
func (d *syncedDir) update(state prefixState) (bool, error) {
	names, refused := state.names()
	old, err := d.current()
	if err := cmp.Or(refused, err); err != nil {
		return false, err
	}
	equal, found, err := d.compare(old, state)
	if err != nil || len(equal) == len(state.files) && slices.Equal(found, names) {
		return false, err
	}
	d.prune(old)
	next, err := os.MkdirTemp(d.store, fmt.Sprint("rev-", state.revision, "-"))
	if err == nil {
		err = d.build(next, names, state, equal)
	}
	if err == nil {
		err = d.switchTo(next)
	}
	if err != nil {
		d.prune(old)
		return false, err
	}
	return true, files.Sync(filepath.Dir(d.path))
}

// compare returns the sorted names in a version, and the paths of the files that state leaves as they are. It refuses
// an entry that Sett has not written, because a step would take it away.
func (d *syncedDir) compare(version string, state prefixState) (equal map[string]string, found []string, err error) {
	if _, err := os.Stat(version + "/files"); version == "" || errors.Is(err, fs.ErrNotExist) {
		return nil, nil, nil
	}
	equal = map[string]string{}
	err = walkVersion(version, func(name, path string, written bool) error {
		if !written {
			return fmt.Errorf("sett sync has not written %q; move it away", d.path+name)
		}
		found = append(found, name)
		if content, wanted := state.files[name]; wanted && fileHas(path, content, d.mode) {
			equal[name] = path
		}
		return nil
	})
	slices.Sort(found)
	return equal, found, err
}

// build fills a new version, and makes it durable. equal is a result of compare.
func (d *syncedDir) build(version string, names []string, state prefixState, equal map[string]string) error {
	err := cmp.Or(os.Chmod(d.store, d.dirMode), os.Chmod(version, d.dirMode),
		os.WriteFile(version+"/written", []byte(strings.Join(names, "\x00")), 0o600),
		os.WriteFile(version+"/pending", nil, 0o600))
	if err != nil {
		return err
	}
	unsynced := []string{d.store, version, version + "/written"}
	for _, name := range names {
		switch path := version + "/files" + name; {
		case strings.HasSuffix(name, "/"):
			err = cmp.Or(os.Mkdir(path, 0o700), os.Chmod(path, d.dirMode))
			unsynced = append(unsynced, path)
		case equal[name] == "" || os.Link(equal[name], path) != nil: // not every file system has hard links
			err = createFile(path, state.files[name], d.mode)
			unsynced = append(unsynced, path)
		}
		if err != nil { // for example, the name is too long, or the file system ignores case
			return fmt.Errorf("the key %q is refused: %w", state.stem+name, cmp.Or(errors.Unwrap(err), err))
		}
	}
	var syncs errgroup.Group
	syncs.SetLimit(parallelSyncs)
	for _, path := range unsynced {
		syncs.Go(func() error { return files.Sync(path) })
	}
	return syncs.Wait()
}

// switchTo makes the link lead to a version. It is relative, so it also works where the parent is mounted elsewhere.
func (d *syncedDir) switchTo(version string) error {
	target := filepath.Join(filepath.Base(d.store), filepath.Base(version), "files")
	if info, err := os.Lstat(d.path); err == nil && info.IsDir() {
		if err := os.Remove(d.path); err != nil {
			return fmt.Errorf("%w; if it is a mount point, name a directory within it", err)
		}
	}
	if err := os.Symlink(target, version+"/link"); err != nil {
		return err
	}
	return os.Rename(version+"/link", d.path)
}

// prune deletes what Sett has written in all versions but the current one. After an error, the next step tries again.
func (d *syncedDir) prune(current string) {
	entries, _ := os.ReadDir(d.store)
	for _, e := range entries {
		version := filepath.Join(d.store, e.Name())
		if version == current || !strings.HasPrefix(e.Name(), "rev-") {
			continue
		}
		var paths []string
		_ = walkVersion(version, func(_, path string, written bool) error {
			if written {
				paths = append(paths, path)
			}
			return nil
		})
		for _, path := range slices.Backward(paths) {
			_ = os.Remove(path) // it fails for a directory to which somebody has added a file
		}
		if _, err := os.Lstat(version + "/files"); errors.Is(err, fs.ErrNotExist) {
			_ = os.RemoveAll(version)
		}
	}
}

// walkVersion visits the entries of a version, each directory before its content. It follows no link.
func walkVersion(version string, visit func(name, path string, written bool) error) error {
	list, err := os.ReadFile(version + "/written")
	if err != nil {
		return err
	}
	names, root := strings.Split(string(list), "\x00"), version+"/files"
	return filepath.WalkDir(root, func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name := path[len(root):]
		if e.IsDir() {
			name += "/"
		}
		_, listed := slices.BinarySearch(names, name)
		return visit(name, path, listed && (e.IsDir() || e.Type().IsRegular()))
	})
}

func fileHas(path string, content []byte, mode fs.FileMode) bool {
	if info, err := os.Lstat(path); err != nil || info.Mode() != mode || info.Size() != int64(len(content)) {
		return false
	}
	stored, err := os.ReadFile(path)
	return err == nil && bytes.Equal(stored, content)
}

// createFile creates a file that must not exist, and whose permissions don't depend on the umask.
func createFile(path string, content []byte, mode fs.FileMode) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	return cmp.Or(err, f.Chmod(mode), f.Close())
}
