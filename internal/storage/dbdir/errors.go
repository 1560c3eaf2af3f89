package dbdir

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"

	badger "github.com/dgraph-io/badger/v2"
)

// ErrCorrupt is matched by every error that reports corrupt files, or files that don't match the manifest. The
// database must not be opened then: it lacks data, and Badger would delete files that show the cause. The node has to
// be rebuilt from its peers or from a backup.
var ErrCorrupt = errors.New("database files are corrupt")

// ErrNoSpace is matched by errors that report too little free disk space to open a database or to write to it.
//
// Invariant (space for compaction): a compaction on a full disk stops the node, and only compactions free space.
var ErrNoSpace = errors.New("too little free disk space")

// CatchPanic converts a panic of Badger over corrupt data into an error that matches ErrCorrupt. Deferred in a function
// that reads:
//
//	defer dbdir.CatchPanic(&err)
func CatchPanic(err *error) {
	if p := recover(); p != nil {
		if r, ok := p.(abortError); ok {
			*err = r.error
			return
		}
		*err = fmt.Errorf("%w: Badger panicked while it read corrupt data: %v", ErrCorrupt, p)
	}
}

// abortError is the panic value of Abort.
type abortError struct{ error }

// Abort ends a call of Badger from within one of its hooks. CatchPanic then returns err.
func Abort(err error) { panic(abortError{err}) }

// environment lists the system errors that do not indicate corrupt content.
var environment = []syscall.Errno{
	syscall.EIO, syscall.ENOSPC, syscall.EDQUOT, syscall.EROFS, syscall.ENOMEM, syscall.EMFILE, syscall.ENFILE,
	syscall.EACCES, syscall.EPERM, syscall.EAGAIN, syscall.EINTR, syscall.EBUSY, syscall.ENODEV, syscall.ENXIO,
	syscall.ESTALE, syscall.ETIMEDOUT, syscall.EFBIG, syscall.ENOTDIR, syscall.ENAMETOOLONG, syscall.ENOENT,
	syscall.ENOLCK, syscall.ENOSYS, syscall.EOPNOTSUPP, syscall.ENOTCONN, syscall.ECONNABORTED, syscall.EHOSTDOWN,
}

// Environmental reports whether err has a cause other than the files' content. If an error of a failing disk counted
// as corruption, the node would discard data that it could read after a restart.
func Environmental(err error) bool {
	var errno syscall.Errno
	if errors.As(err, &errno) || errors.Is(err, ErrNoSpace) ||
		errors.Is(err, badger.ErrEncryptionKeyMismatch) || errors.Is(err, badger.ErrInvalidEncryptionKey) {
		return true
	}
	return names(err, environment...)
}

// ErrScratch is matched by errors of a temporary copy of a database. They tell nothing about the database itself.
var ErrScratch = errors.New("set TMPDIR to a writable directory with free space")

// Missing reports whether err means that a file of a database does not exist, or is of the wrong type.
func Missing(err error) bool {
	return !errors.Is(err, ErrScratch) &&
		(errors.Is(err, os.ErrNotExist) || names(err, syscall.ENOENT, syscall.ENOTDIR, syscall.EISDIR))
}

// Unreadable reports whether err means that the disk or the encryption keys can't read a file. Only an operator knows
// whether that is permanent.
func Unreadable(err error) bool {
	return errors.Is(err, badger.ErrEncryptionKeyMismatch) || names(err, syscall.EIO, syscall.EBADMSG)
}

// names reports whether the text of err has one of the causes. Badger converts most causes to text.
func names(err error, causes ...syscall.Errno) bool {
	return err != nil &&
		slices.ContainsFunc(causes, func(e syscall.Errno) bool { return strings.Contains(err.Error(), e.Error()) })
}
