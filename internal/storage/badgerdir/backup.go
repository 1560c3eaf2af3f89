package badgerdir

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"strings"
	"sync"

	badger "github.com/dgraph-io/badger/v2"
	"github.com/dgraph-io/badger/v2/options"
	"github.com/gofrs/flock"

	"github.com/settkv/sett/internal/base/files"
	"github.com/settkv/sett/internal/storage/dbdir"
)

// Database names a database.
type Database struct {
	Dir      string
	ValueDir string   // "" means Dir
	Keys     [][]byte // one of them must open an encrypted database
}

// Backup writes a full backup to w. Before that it verifies the tables, and calls verified with the size of each.
func (d Database) Backup(w io.Writer, verified func(bytes int64)) error {
	d.ValueDir = cmp.Or(d.ValueDir, d.Dir)
	if err := d.CheckKind(); err != nil {
		return err
	}
	lock := flock.New(d.Dir, flock.SetFlag(os.O_RDONLY)) // Badger locks the directory itself
	defer lock.Close()
	locked, err := lock.TryRLock()
	switch {
	case err != nil:
		return fmt.Errorf("lock the database: %w", err)
	case !locked:
		return errors.New("the database is in use; stop its program, or import a file of its DB.Backup")
	case !dbdir.WasCleanClose(d.Dir):
		return errUnclean
	}
	key, err := d.masterKey()
	if err != nil {
		return err
	}
	paths, err := d.verifiedFiles(key, verified)
	if err != nil {
		return err
	}
	db, err := openLinked(paths, key)
	if err != nil {
		return err
	}
	defer db.Close() // it fails to sync the directory of the links, which is gone

	out := &pacedWriter{w: w}
	stream := db.NewStreamAt(math.MaxUint64) // a program in managed mode chooses any versions
	stream.NumGo, stream.ChooseKey = 1, out.wait
	_, err = stream.Backup(out, 0)
	if err != nil {
		return fmt.Errorf("a value log is corrupt or truncated: %w", err)
	}
	return out.err
}

// openLinked opens a database through links to its files, because even a read-only Badger creates and deletes files.
func openLinked(paths []string, key []byte) (_ *badger.DB, err error) {
	defer dbdir.CatchPanic(&err)
	links, err := files.MkdirTemp("sett-import-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(links) // Badger keeps the files open
	for _, path := range paths {
		target, err := filepath.Abs(path)
		if err == nil {
			err = os.Symlink(target, filepath.Join(links, filepath.Base(path)))
		}
		if err != nil {
			return nil, err
		}
	}
	db, err := badger.OpenManaged(dbdir.BaseOptions(links, 1<<20, dbdir.Logger(nil, "")).
		WithReadOnly(true).
		WithEncryptionKey(key).
		WithTableLoadingMode(options.FileIO).
		WithLoadBloomsOnOpen(false))
	if err != nil && strings.Contains(err.Error(), badger.ErrReplayNeeded.Error()) { // Badger keeps only the text
		return nil, fmt.Errorf("a value log is truncated or of another database, or %w", errUnclean)
	}
	return db, err
}

// pacedWriter stops a stream while a frame is written. The stream would otherwise collect several 100 MB for a slow
// writer. It also hides errors from the stream, which would block for ever after one.
type pacedWriter struct {
	mu  sync.Mutex
	w   io.Writer
	err error
}

func (p *pacedWriter) Write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err == nil {
		_, p.err = p.w.Write(b)
	}
	return len(b), nil
}

// wait blocks during a write, and reports whether further keys are wanted.
func (p *pacedWriter) wait(*badger.Item) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.err == nil
}
