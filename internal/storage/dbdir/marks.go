package dbdir

import (
	"errors"
	"os"
	"path/filepath"

	badger "github.com/dgraph-io/badger/v2"
)

// LockName is the name of the file with the process id. Badger creates it when it opens a directory and removes it as
// the last step of a close.
const LockName = "LOCK"

// WasCleanClose reports whether the database in dir was closed cleanly or never opened: then Badger's file with the
// process id is absent. The result is valid only before the next open, and a recovery open counts as one.
func WasCleanClose(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, LockName))
	return errors.Is(err, os.ErrNotExist)
}

// MarkOpen makes WasCleanClose return false. It is needed after an open that failed, because Badger removes its file
// then too.
func MarkOpen(dir string) {
	// If this fails, the next start may find corruption later.
	if f, err := os.OpenFile(filepath.Join(dir, LockName), os.O_CREATE|os.O_WRONLY, 0o600); err == nil {
		_ = f.Close()
	}
}

// verifyName is the file whose presence makes the next start verify all tables.
const verifyName = "VERIFY"

// ScheduleVerify makes the next Recover of the database in dir verify all of its tables. It is called when a running
// node finds corruption. The node has to stop then, and its next start must find out at once, not minutes later, whether
// the disk is corrupt. A tree.Tree calls ScheduleVerify by itself.
func ScheduleVerify(dir string) {
	// If this fails, the corruption is found when it is read again.
	_ = os.WriteFile(filepath.Join(dir, verifyName), nil, 0o600)
}

// VerifyScheduled reports whether ScheduleVerify was called for dir, and no Recover has verified all tables since.
func VerifyScheduled(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, verifyName))
	return err == nil
}

// MarkVerified undoes ScheduleVerify.
func MarkVerified(dir string) error { return os.Remove(filepath.Join(dir, verifyName)) }

// Exists reports whether there is a database in the directory of opt.
func Exists(opt badger.Options) (bool, error) {
	_, err := os.Stat(filepath.Join(opt.Dir, badger.ManifestFilename))
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}
