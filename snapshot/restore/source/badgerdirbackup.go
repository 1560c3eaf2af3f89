package source

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"strings"

	badger "github.com/dgraph-io/badger/v2"
	"github.com/dgraph-io/badger/v2/options"
	"github.com/dgraph-io/badger/v2/pb"
	"github.com/gofrs/flock"

	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/internal/storage/dbdir"
)

// badgerDatabase names a database.
type badgerDatabase struct {
	Dir      string
	ValueDir string   // "" means Dir
	Keys     [][]byte // one of them must open an encrypted database
}

// Backup writes a full backup to w. Before that it verifies the tables, and calls verified with the size of each.
func (d badgerDatabase) Backup(w io.Writer, verified func(bytes int64)) error {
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
	return writeBackup(db, w)
}

// writeBackup runs Badger's Backup, but writes the records of each key as soon as Backup has made them. Backup's own
// queue takes 500 MB and most of the time, and blocks for ever after a failed write.
func writeBackup(db *badger.DB, w io.Writer) error {
	out := bufio.NewWriterSize(w, 256<<10)
	stream := db.NewStreamAt(math.MaxUint64) // a program in managed mode chooses any versions
	stream.NumGo = 1
	// Backup sets KeyToList when it starts. The stream's only producer calls ChooseKey before it uses that.
	stream.ChooseKey = func(*badger.Item) bool {
		records := stream.KeyToList
		stream.ChooseKey = nil
		stream.KeyToList = func(key []byte, it *badger.Iterator) (_ *pb.KVList, err error) {
			defer dbdir.CatchPanic(&err)
			list, err := records(key, it)
			if err != nil {
				return nil, fmt.Errorf("a value log is corrupt or truncated at the key %.200q: %w", key, err)
			}
			return nil, writeFrame(out, list)
		}
		return true
	}
	_, err := stream.Backup(out, 0)
	if err != nil {
		return err
	}
	return out.Flush()
}

func writeFrame(w *bufio.Writer, list *pb.KVList) error {
	frame, err := list.Marshal()
	if err != nil {
		return err
	}
	_, _ = w.Write(binary.LittleEndian.AppendUint64(w.AvailableBuffer(), uint64(len(frame)))) // w keeps its error
	_, err = w.Write(frame)
	return err
}

// openLinked opens a database through links to its files, because even a read-only Badger creates and deletes files.
func openLinked(paths []string, key []byte) (_ *badger.DB, err error) {
	defer dbdir.CatchPanic(&err)
	links, err := files.OpenTempDir("", "sett-import-")
	if err != nil {
		return nil, fmt.Errorf("%w; set TMPDIR to a directory that you can write to", err)
	}
	defer links.Close() // Badger keeps the files open
	for _, path := range paths {
		target, err := filepath.Abs(path)
		if err == nil {
			err = os.Symlink(target, filepath.Join(links.Path, filepath.Base(path)))
		}
		if err != nil {
			return nil, err
		}
	}
	// All indexes stay in memory. With a cache that is too small for them, Badger decodes them again and again.
	db, err := badger.OpenManaged(dbdir.BaseOptions(links.Path, 1<<20, dbdir.Logger(nil, "")).
		WithReadOnly(true).
		WithEncryptionKey(key).
		WithTableLoadingMode(options.FileIO).
		WithLoadBloomsOnOpen(false))
	if err != nil && strings.Contains(err.Error(), badger.ErrReplayNeeded.Error()) { // Badger keeps only the text
		return nil, fmt.Errorf("a value log is truncated or of another database, or %w", errUnclean)
	}
	return db, err
}
