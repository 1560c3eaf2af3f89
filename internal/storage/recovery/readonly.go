package recovery

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	badger "github.com/dgraph-io/badger/v2"

	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/internal/storage/table"
)

// ReadOnly returns opt changed to open the database read-only, with the key among keys that decrypts it. The database
// must have been closed cleanly. If it does not exist, ReadOnly returns an error, because Badger would create its
// directory. A wrong key gives the errors of MasterKey. ReadOnly also verifies the parts of the tables that Badger
// reads when it opens them.
func ReadOnly(opt badger.Options, keys [][]byte) (badger.Options, error) {
	present, err := dbdir.Exists(opt)
	if err == nil && !present {
		err = fmt.Errorf("there is no database in %s: %w", opt.Dir, os.ErrNotExist)
	}
	if err != nil {
		return opt, err
	}
	if opt.EncryptionKey, err = dbdir.MasterKey(opt.Dir, keys); err != nil {
		return opt, err
	}
	err = verifyTables(opt, false)
	return opt.WithReadOnly(true), err
}

// OpenReadOnly calls open with options that open the database of opt read-only, also if it was not closed cleanly. It changes
// nothing in opt.Dir. keys are as for ReadOnly. opt.SyncWrites must tell how the database was written. The caller should ignore the
// error of Close: Badger syncs the directory even then, which not every read-only file system allows.
//
// Badger can replay a value log only by writing. After a crash, OpenReadOnly therefore recovers a temporary copy. The copy is
// deleted when open returns, so it can't be left behind later; its open files stay readable.
func OpenReadOnly(opt badger.Options, keys [][]byte, open func(badger.Options) error) error {
	if dbdir.WasCleanClose(opt.Dir) && len(falseLogs(opt.Dir)) == 0 { // the copy leaves those out
		// A crash looks like a clean close once somebody has deleted the lock files.
		err := openClosed(opt, keys, open)
		if err == nil || !strings.Contains(err.Error(), badger.ErrReplayNeeded.Error()) {
			return err
		}
	}
	tmp, err := files.OpenTempDir("", "sett-inspect-")
	if err == nil {
		defer tmp.Close()
		err = recoverInto(tmp.Path, opt, keys)
	}
	if errors.Is(err, errCopy) || tmp == nil {
		return fmt.Errorf("%s must be recovered in a temporary directory: %w; %w", opt.Dir, err, dbdir.ErrScratch)
	}
	if err != nil {
		return err
	}
	opt.Dir, opt.ValueDir = tmp.Path, tmp.Path
	return openClosed(opt, keys, open)
}

func openClosed(opt badger.Options, keys [][]byte, open func(badger.Options) error) error {
	opt, err := ReadOnly(opt, keys)
	if err != nil {
		return err
	}
	return open(opt)
}

var errCopy = errors.New("copy its files")

// recoverInto makes the empty directory tmp a recovered form of the crashed database of opt.
//
// The tables may be far bigger than the temporary space. So the recovery runs on sparse copies that contain only the
// parts that it reads. Afterwards, symbolic links to the originals replace the copies. The recovery can't run on the
// links, because it opens tables for writing.
func recoverInto(tmp string, opt badger.Options, keys [][]byte) (err error) {
	if opt.EncryptionKey, err = dbdir.MasterKey(opt.Dir, keys); err != nil {
		return err
	}
	if opt.Dir, err = filepath.Abs(opt.Dir); err != nil {
		return err
	}
	if err := dbdir.CheckTables(opt.Dir, false); err != nil {
		return err
	}
	tables, err := table.Named(opt)
	if err != nil {
		return err
	}
	paths, err := dbdir.ValueLogs(opt.Dir)
	if err != nil {
		return err
	}
	inTmp := func(path string) string { return filepath.Join(tmp, filepath.Base(path)) }
	for _, name := range []string{badger.ManifestFilename, badger.KeyRegistryFileName, dbdir.LockName} {
		paths = append(paths, filepath.Join(opt.Dir, name))
	}
	for _, path := range paths {
		if err := files.CopySparse(path, inTmp(path)); err != nil && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("%w: %w", errCopy, err)
		}
	}
	for _, t := range tables {
		var spans []files.Span // all of it, if the recovery verifies all of it
		if !opt.SyncWrites {
			if spans, err = t.SpansOfOpen(); err != nil {
				return err
			}
		}
		if err := files.CopySparse(t.Path, inTmp(t.Path), spans...); err != nil {
			return fmt.Errorf("%w: %w", errCopy, err)
		}
	}
	original := opt.Dir
	opt.Dir, opt.ValueDir = tmp, tmp
	if err := (recovery{opt: opt, strict: opt.SyncWrites}).run(); err != nil {
		return fmt.Errorf("in a temporary copy of %s: %w", original, err)
	}
	for _, t := range tables {
		if err := errors.Join(os.Remove(inTmp(t.Path)), os.Symlink(t.Path, inTmp(t.Path))); err != nil {
			return fmt.Errorf("%w: %w", errCopy, err)
		}
	}
	return nil
}
