package badgerkit

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"

	badger "github.com/dgraph-io/badger/v2"
	"github.com/dgraph-io/badger/v2/table"
)

// Guard calls open, which opens the database of opt, and classifies its errors. If the database exists, an error or a
// panic of Badger that is caused by the files' content matches ErrCorrupt. Errors of the environment (I/O, a held
// lock, no space, no permission, another encryption key) are returned unchanged.
//
// After a panic, goroutines of Badger may still be running. This process must then not open the directory again under
// the same options, unless nothing writes to it (see Recover).
func Guard(opt badger.Options, open func() error) (err error) {
	present, err := exists(opt)
	if err != nil {
		return err
	}
	if !present {
		return open()
	}
	defer func() {
		if err != nil && !opt.ReadOnly {
			markOpen(opt.Dir)
		}
	}()
	defer CatchPanic(&err)
	if err := open(); err != nil {
		if environmental(err) || errors.Is(err, ErrCorrupt) {
			return err
		}
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return nil
}

// OpenManaged is badger.OpenManaged within Guard.
func OpenManaged(opt badger.Options) (db *badger.DB, err error) {
	if !opt.ReadOnly {
		if err := hideFalseLogs(opt.Dir); err != nil {
			return nil, err
		}
	}
	if err := tryTables(opt); err != nil {
		return nil, err
	}
	err = Guard(opt, func() (err error) {
		db, err = badger.OpenManaged(opt)
		return err
	})
	return db, err
}

// spareFiles is more than the number of files besides its tables that Badger has open while it opens those.
const spareFiles = 16

// tryTables checks that all tables can be open at the same time. If Badger fails to open one, it closes its index cache while
// other goroutines still fill it, and they panic.
func tryTables(opt badger.Options) error {
	ids, _, err := tableFiles(opt.Dir)
	if err != nil || len(ids) == 0 {
		return err
	}
	mode := os.O_RDWR
	if opt.ReadOnly {
		mode = os.O_RDONLY
	}
	paths := slices.Repeat([]string{os.DevNull}, spareFiles)
	for id := range ids {
		paths = append(paths, table.NewFilename(id, opt.Dir))
	}
	for _, path := range paths {
		f, err := os.OpenFile(path, mode, 0)
		if err != nil {
			return fmt.Errorf("open %d tables: %w", len(ids), err)
		}
		defer f.Close()
	}
	return nil
}

// CatchPanic converts a panic of Badger over corrupt data into an error that matches ErrCorrupt. Deferred in a function
// that reads:
//
//	defer badgerkit.CatchPanic(&err)
func CatchPanic(err *error) {
	if p := recover(); p != nil {
		if r, ok := p.(abortError); ok {
			*err = r.error
			return
		}
		*err = fmt.Errorf("%w: Badger panicked while it read corrupt data: %v", ErrCorrupt, p)
	}
}

// environment lists the system errors that do not indicate corrupt content.
var environment = []syscall.Errno{
	syscall.EIO, syscall.ENOSPC, syscall.EDQUOT, syscall.EROFS, syscall.ENOMEM, syscall.EMFILE, syscall.ENFILE,
	syscall.EACCES, syscall.EPERM, syscall.EAGAIN, syscall.EINTR, syscall.EBUSY, syscall.ENODEV, syscall.ENXIO,
	syscall.ESTALE, syscall.ETIMEDOUT, syscall.EFBIG, syscall.ENOTDIR, syscall.ENAMETOOLONG, syscall.ENOENT,
}

// environmental reports whether err has a cause other than the files' content. If an error of a failing disk counted
// as corruption, the node would discard data that it could read after a restart.
func environmental(err error) bool {
	var errno syscall.Errno
	if errors.As(err, &errno) || errors.Is(err, ErrNoSpace) ||
		errors.Is(err, badger.ErrEncryptionKeyMismatch) || errors.Is(err, badger.ErrInvalidEncryptionKey) {
		return true
	}
	// Badger converts most causes to text, so only the text can identify them.
	return slices.ContainsFunc(environment, func(e syscall.Errno) bool { return strings.Contains(err.Error(), e.Error()) })
}
