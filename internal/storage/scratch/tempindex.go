package scratch

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/internal/storage/engine"
)

// batchBytes is the size at which the pending changes are committed.
const batchBytes = 1 << 20

// Index is a temporary database. It must not be used concurrently.
type Index struct {
	dir     *files.TempDir
	eng     *engine.Engine
	pending map[string][]byte // the changes for the next commit; nil deletes
	bytes   int
}

// OpenIndex creates an index in a temporary directory within parent, whose name begins with prefix. The parent "" is
// the directory for temporary files. The caller must close the index.
func OpenIndex(parent, prefix string) (*Index, error) {
	dir, err := files.OpenTempDir(parent, prefix)
	if err != nil {
		return nil, fmt.Errorf("create a temporary directory: %w", err)
	}
	eng, err := engine.Open(engine.Config{
		Dir: dir.Path, EncryptionKeys: [][]byte{NewKey()}, GCEnabled: true, MaxReaderAge: 24 * time.Hour,
	})
	if err != nil {
		return nil, errors.Join(err, dir.Close())
	}
	return &Index{dir: dir, eng: eng, pending: map[string][]byte{}}, nil
}

// Set sets a key, or deletes it if value is nil. It keeps value.
func (x *Index) Set(key string, value []byte) error {
	x.pending[key] = value
	if x.bytes += len(key) + len(value) + 64; x.bytes < batchBytes {
		return nil
	}
	return x.commit()
}

func (x *Index) commit() error {
	w, err := x.eng.Begin()
	if err != nil {
		return err
	}
	w.Replayable(engine.LogEntry{Index: 1}) // no write-ahead log, because nobody opens the index after a crash
	for key, value := range x.pending {
		if value == nil {
			w.Delete([]byte(key))
		} else {
			w.Set([]byte(key), value)
		}
	}
	clear(x.pending)
	x.bytes = 0
	if err := w.Commit([]byte{1}); err != nil {
		return fmt.Errorf("sort the keys in %s (TMPDIR chooses another directory): %w", x.dir.Path, err)
	}
	return nil
}

// Read returns a reader of all changes so far. The caller must close it before the index.
func (x *Index) Read() (*engine.Reader, error) {
	if err := x.commit(); err != nil {
		return nil, err
	}
	return x.eng.Read()
}

// Each visits the keys that begin with the one byte of space, in order and without that byte. A value is valid until
// visit returns. Each does not see the changes that visit makes.
func (x *Index) Each(space string, visit func(key string, value []byte) error) error {
	r, err := x.Read()
	if err != nil {
		return err
	}
	defer r.Close()
	it := r.Scan(engine.ScanOptions{Start: []byte(space), End: []byte{space[0] + 1}})
	defer it.Close()
	for err == nil && it.Next() {
		err = visit(string(it.Key()[len(space):]), it.Value())
	}
	return cmp.Or(err, it.Err())
}

// Close removes the index.
func (x *Index) Close() error { return errors.Join(x.eng.Close(), x.dir.Close()) }
