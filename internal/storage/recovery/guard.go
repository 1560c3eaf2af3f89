package recovery

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	badger "github.com/dgraph-io/badger/v2"
	sst "github.com/dgraph-io/badger/v2/table"
	"github.com/gofrs/flock"

	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/internal/storage/dbdir"
)

// Guard calls open, which opens the database of opt, and classifies its errors. If the database exists, an error or a
// panic of Badger that is caused by the files' content matches ErrCorrupt. Errors of the environment (I/O, a held
// lock, no space, no permission, another encryption key) are returned unchanged.
//
// After a panic, goroutines of Badger may still be running. This process must then not open the directory again under
// the same options, unless nothing writes to it (see Recover).
func Guard(opt badger.Options, open func() error) (err error) {
	present, err := dbdir.Exists(opt)
	if err != nil {
		return err
	}
	if !present {
		return open()
	}
	awaitUnlocked(opt)
	defer func() {
		if err != nil && !opt.ReadOnly {
			dbdir.MarkOpen(opt.Dir)
		}
	}()
	defer dbdir.CatchPanic(&err)
	if err := open(); err != nil {
		if dbdir.Environmental(err) || errors.Is(err, dbdir.ErrCorrupt) {
			return err
		}
		return fmt.Errorf("%w: %w", dbdir.ErrCorrupt, err)
	}
	return nil
}

// awaitUnlocked gives the lock of an earlier open some seconds to end. Badger unlocks a directory by closing it, but a
// child process that is just being started shares the descriptor until its exec. Badger reports a lock that stays.
func awaitUnlocked(opt badger.Options) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	lock := flock.New(opt.Dir, flock.SetFlag(os.O_RDONLY))
	defer lock.Close() // it unlocks for child processes too
	try := lock.TryLockContext
	if opt.ReadOnly {
		try = lock.TryRLockContext
	}
	_, _ = try(ctx, time.Millisecond)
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
	ids, _, err := dbdir.TableFiles(opt.Dir)
	if err != nil || len(ids) == 0 {
		return err
	}
	mode := os.O_RDWR
	if opt.ReadOnly {
		mode = os.O_RDONLY
	}
	paths := slices.Repeat([]string{os.DevNull}, spareFiles)
	for id := range ids {
		paths = append(paths, sst.NewFilename(id, opt.Dir))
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

// hideFalseLogs renames the incidental files in dir whose names end in .vlog. Badger would treat them as value logs and
// fail to open. For example, macOS leaves ._000001.vlog beside 000001.vlog in archives and on file systems without
// extended attributes.
func hideFalseLogs(dir string) error {
	for _, path := range falseLogs(dir) {
		if err := os.Rename(path, path+".ignored"); err != nil {
			return fmt.Errorf("%s is no value log, but its name ends like one; delete it: %w", path, err)
		}
	}
	return nil
}

func falseLogs(dir string) (paths []string) {
	entries, _ := os.ReadDir(dir) // Badger creates a missing directory, and reports other errors
	for _, e := range entries {
		if files.Incidental(e.Name()) && filepath.Ext(e.Name()) == ".vlog" {
			paths = append(paths, filepath.Join(dir, e.Name()))
		}
	}
	return paths
}
