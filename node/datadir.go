package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/gofrs/flock"

	"github.com/settkv/sett/internal/files"
)

// The files in a data directory that this package owns. cluster owns cluster.json, raftstore owns raft/, and snapshot owns
// state/.
const (
	lockName     = "LOCK"
	identityName = "node.json"
	runningName  = "RUNNING"
	verifyName   = "VERIFY"   // the corruption because of which the next start must verify all data; see Node.verify
	divergedName = "DIVERGED" // why the data differs from that of the other nodes, so that the next start must give it up
	oldName      = "node.json.old"
	raftName     = "raft"
	stateName    = "state"
	clusterName  = "cluster.json"
	lostPrefix   = "lost-"
	handedName   = "HANDED-BACK" // etcd owns the directory; only the stand-in can take it again

	// identityRemedy must not advise to start without the data if this may be the cluster's only node.
	identityRemedy = "restore the file from a copy; or, if a quorum of other voters is healthy, move the data directory away and start again, the node then comes back as a new server"
)

// dataDir is a locked data directory.
type dataDir struct {
	root string
	lock *flock.Flock
	// opened is the directory that root named at the start. It may be nil.
	opened os.FileInfo
	// storeLock locks badger.path. It is nil without that setting.
	storeLock *flock.Flock
}

// openDataDir locks the data directory, and creates it if it doesn't exist. It rejects a directory with other files that is not
// a data directory, and never changes such files.
func openDataDir(dir string) (*dataDir, error) { return openDataDirWith(dir, Options{}) }

// openDataDirWith is openDataDir, but accepts other files if o.SharedDataDir is set.
func openDataDirWith(dir string, o Options) (*dataDir, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("create data directory: %w; choose another data-dir or fix its permissions", err)
	}
	if err := checkHandedBack(dir); err != nil && !o.SharedDataDir {
		return nil, err
	}
	if err := checkForeign(dir); err != nil && (!o.SharedDataDir || !errors.Is(err, errForeign)) {
		return nil, err
	}
	l := flock.New(filepath.Join(dir, lockName))
	ok, err := l.TryLock()
	if err != nil {
		return nil, fmt.Errorf("lock data directory: %w; choose another data-dir or fix its permissions", err)
	}
	if !ok {
		return nil, fmt.Errorf("data directory %s is in use by another process: stop that one, or give this node its own data-dir", dir)
	}
	opened, _ := os.Stat(dir) // it is nil after an error
	return &dataDir{root: dir, lock: l, opened: opened}, nil
}

// checkPlace returns an error if root names another directory by now. The stores open files by their paths, so any
// further write, also that of a clean stop, would damage the data there.
func (f *dataDir) checkPlace() error {
	if now, err := os.Stat(f.root); err == nil && f.opened != nil && !os.SameFile(f.opened, now) {
		return fmt.Errorf("data directory %s was replaced, for example by a mount: start the node again", f.root)
	}
	return nil
}

// checkHandedBack returns an error if etcd owns the data directory dir.
func checkHandedBack(dir string) error {
	if _, err := os.Stat(filepath.Join(dir, handedName)); err == nil {
		return fmt.Errorf("data directory %s was handed back to etcd, so Sett's data in it may be old: "+
			"start etcd or sett etcd on it", dir)
	}
	return nil
}

// adviseOwner adds the remedy to err if this process may not use a file in the data directory dir. A command that ran as root
// leaves such files.
func adviseOwner(err error, dir string) error {
	denied, ok := errors.AsType[*os.PathError](err)
	if !ok || !errors.Is(denied, os.ErrPermission) {
		return err
	}
	if rel, inside := files.Within(dir, denied.Path); !inside || rel == "." {
		return err
	}
	return fmt.Errorf("%w; all files in data-dir must belong to the node's user: sudo chown -R %d:%d %s", err, os.Geteuid(), os.Getegid(), shellWord(dir))
}

var plainPath = regexp.MustCompile(`^[\w./][\w./-]*$`)

// shellWord returns path as one argument of a command that the user may paste into a shell.
func shellWord(path string) string {
	if strings.HasPrefix(path, "-") {
		path = "./" + path
	}
	if plainPath.MatchString(path) {
		return path
	}
	return "'" + strings.ReplaceAll(path, "'", `'\''`) + "'"
}

var errForeign = errors.New("it is not a Sett data directory")

func checkForeign(dir string) error {
	if _, err := os.Stat(filepath.Join(dir, identityName)); err == nil {
		return nil
	}
	if _, err := os.Stat(filepath.Join(dir, restoreName)); err == nil {
		return fmt.Errorf("a restore into data directory %s was interrupted: empty the directory and run sett node restore again", dir)
	}
	entries, err := files.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("read data directory: %w", err)
	}
	foreign := ""
	for _, e := range entries {
		switch n := e.Name(); {
		case n == lockName, n == identityName+files.TempSuffix, strings.HasPrefix(n, lostPrefix):
		case n == raftName, n == stateName:
			if e.IsDir() && isNewVolume(filepath.Join(dir, n)) {
				continue
			}
			return fmt.Errorf("directory %s holds %q but no %s: if it is a Sett data directory, %s; else choose an empty directory as data-dir", dir, n, identityName, identityRemedy)
		default:
			foreign = n
		}
	}
	if foreign != "" {
		return fmt.Errorf("directory %s holds %q but no %s, so %w: choose an empty directory as data-dir", dir, foreign, identityName, errForeign)
	}
	return nil
}

// isNewVolume reports whether dir has incidental entries, as the root of a file system does, and no others.
func isNewVolume(dir string) bool {
	entries, err := os.ReadDir(dir)
	return err == nil && len(entries) > 0 && !slices.ContainsFunc(entries, func(e os.DirEntry) bool { return !files.Incidental(e.Name()) })
}

func (f *dataDir) path(name ...string) string {
	return filepath.Join(append([]string{f.root}, name...)...)
}

func (f *dataDir) close() error {
	var err error
	if f.storeLock != nil {
		err = f.storeLock.Close()
	}
	return errors.Join(err, f.lock.Close())
}

// has reports whether a file, directory or link may exist in the data directory.
func (f *dataDir) has(name ...string) bool {
	_, err := os.Lstat(f.path(name...))
	return !errors.Is(err, os.ErrNotExist)
}

// lockExisting locks a data directory that Sett owns. It creates no lock file if there is none.
func lockExisting(dir string) (*dataDir, error) {
	if err := checkHandedBack(dir); err != nil {
		return nil, err
	}
	f := &dataDir{root: dir}
	f.lock = flock.New(f.path(lockName), flock.SetFlag(os.O_RDONLY))
	switch ok, err := f.lock.TryLock(); {
	case err != nil:
		return nil, fmt.Errorf("lock data directory: %w; check that %s is the data directory of a node", err, dir)
	case !ok:
		return nil, fmt.Errorf("data directory %s is in use: stop its node first", dir)
	}
	return f, nil
}

// moveTo moves a file or directory into the directory aside. A mount point or a link to a directory stays. Its content is moved into
// a new directory on the same volume, with the name of aside.
func moveTo(aside, path string) error {
	if !isLinkedDir(path) {
		if err := os.Rename(path, filepath.Join(aside, filepath.Base(path))); !errors.Is(err, syscall.EBUSY) {
			return err
		}
	}
	names, err := storeEntries(path)
	if err != nil {
		return err
	}
	within := filepath.Join(path, filepath.Base(aside))
	if err := os.Mkdir(within, 0o700); err != nil {
		return err
	}
	for _, name := range names {
		if err := os.Rename(filepath.Join(path, name), filepath.Join(within, name)); err != nil {
			return err
		}
	}
	return files.Sync(path)
}
