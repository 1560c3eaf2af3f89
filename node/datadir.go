package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/gofrs/flock"

	"github.com/settkv/sett/internal/files"
)

// The files in a data folder that this package owns. cluster owns cluster.json, raftstore owns raft/, and snapshot owns
// state/.
const (
	lockName     = "LOCK"
	identityName = "node.json"
	runningName  = "RUNNING"
	verifyName   = "VERIFY"   // the damage because of which the next start must verify all data; see Node.verify
	divergedName = "DIVERGED" // why the data differs from that of the other nodes, so that the next start must give it up
	oldName      = "node.json.old"
	raftName     = "raft"
	stateName    = "state"
	clusterName  = "cluster.json"
	lostPrefix   = "lost-"

	// identityRemedy must not advise to start without the data if this may be the cluster's only node.
	identityRemedy = "restore the file from a copy; or, if a quorum of other voters is healthy, move the data folder away and start again, the node then comes back as a new server"
)

// dataDir is a locked data folder.
type dataDir struct {
	root string
	lock *flock.Flock
	// storeLock locks badger.path. It is nil without that setting.
	storeLock *flock.Flock
}

// openDataDir locks the data folder, and creates it if it doesn't exist. It rejects a folder with other files that is not
// a data folder, and never changes such files.
func openDataDir(dir string) (*dataDir, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("create data folder: %w; choose another data-dir or fix its permissions", err)
	}
	if err := checkForeign(dir); err != nil {
		return nil, err
	}
	l := flock.New(filepath.Join(dir, lockName))
	ok, err := l.TryLock()
	if err != nil {
		return nil, fmt.Errorf("lock data folder: %w; choose another data-dir or fix its permissions", err)
	}
	if !ok {
		return nil, fmt.Errorf("data folder %s is in use by another process: stop that one, or give this node its own data-dir", dir)
	}
	return &dataDir{root: dir, lock: l}, nil
}

func checkForeign(dir string) error {
	if _, err := os.Stat(filepath.Join(dir, identityName)); err == nil {
		return nil
	}
	if _, err := os.Stat(filepath.Join(dir, restoreName)); err == nil {
		return fmt.Errorf("a restore into data folder %s was interrupted: empty the folder and run sett node restore again", dir)
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("read data folder: %w", err)
	}
	foreign := ""
	for _, e := range entries {
		switch n := e.Name(); {
		// An empty ext4 volume holds "lost+found"
		case n == lockName, n == identityName+files.TempSuffix, n == "lost+found", strings.HasPrefix(n, lostPrefix):
		case n == raftName, n == stateName:
			return fmt.Errorf("folder %s holds %q but no %s: if it is a Sett data folder, %s; else choose an empty folder as data-dir", dir, n, identityName, identityRemedy)
		default:
			foreign = n
		}
	}
	if foreign != "" {
		return fmt.Errorf("folder %s holds %q but no %s, so it is not a Sett data folder: choose an empty folder as data-dir", dir, foreign, identityName)
	}
	return nil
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

// has reports whether a file, folder or link may exist in the data folder.
func (f *dataDir) has(name ...string) bool {
	_, err := os.Lstat(f.path(name...))
	return !errors.Is(err, os.ErrNotExist)
}

// lockExisting locks a data folder. It creates no lock file if there is none.
func lockExisting(dir string) (*dataDir, error) {
	f := &dataDir{root: dir}
	f.lock = flock.New(f.path(lockName), flock.SetFlag(os.O_RDONLY))
	switch ok, err := f.lock.TryLock(); {
	case err != nil:
		return nil, fmt.Errorf("lock data folder: %w; check that %s is the data folder of a node", err, dir)
	case !ok:
		return nil, fmt.Errorf("data folder %s is in use: stop its node first", dir)
	}
	return f, nil
}

// moveTo moves a file or folder into the folder aside. A mount point or a link to a folder stays. Its content is moved into
// a new folder on the same volume, with the name of aside.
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
