package etcdimport

import (
	"crypto/sha256"
	"fmt"
	"os"
	"time"

	"github.com/settkv/sett/engine"
	"github.com/settkv/sett/kv"
)

// indexBatchBytes is the size at which the changes of an index are committed.
const indexBatchBytes = 1 << 20

// index sorts the keys of a file, which has them in the order of their changes. It maps each key to the revision of its last
// change, in a temporary database.
type index struct {
	dir string
	eng *engine.Engine
	// pending holds the changes for the next commit, which may change a key only once. nil deletes.
	pending map[string][]byte
	bytes   int
	reader  *engine.Reader
	sorted  *engine.Iterator
}

func (x *index) open() (err error) {
	if x.dir, err = os.MkdirTemp("", "sett-import-"); err != nil {
		return fmt.Errorf("create a temporary directory: %w", err)
	}
	x.pending = map[string][]byte{}
	x.eng, err = engine.Open(engine.Config{Dir: x.dir, GCEnabled: true, MaxReaderAge: 24 * time.Hour})
	return err
}

// set records the revision of a key's last change; nil deletes the key.
func (x *index) set(key, revision []byte) error {
	if len(key) > kv.MaxKeyBytesBound { // such a key ends the import, unless it is deleted later
		sum := sha256.Sum256(key)
		key = append(key[:kv.MaxKeyBytesBound:kv.MaxKeyBytesBound], sum[:]...)
	}
	x.pending["k"+string(key)] = revision
	if x.bytes += len(key) + 64; x.bytes < indexBatchBytes {
		return nil
	}
	return x.commit()
}

func (x *index) commit() error {
	w, err := x.eng.Begin()
	if err != nil {
		return err
	}
	for key, revision := range x.pending {
		if revision == nil {
			w.Delete([]byte(key))
		} else {
			w.Set([]byte(key), revision)
		}
	}
	clear(x.pending)
	x.bytes = 0
	if err := w.Commit([]byte{1}); err != nil {
		return fmt.Errorf("sort the keys in %s (TMPDIR chooses another directory): %w", x.dir, err)
	}
	return nil
}

// finish ends the changes, and opens sorted.
func (x *index) finish() (err error) {
	if err := x.commit(); err != nil {
		return err
	}
	if x.reader, err = x.eng.Read(); err == nil {
		x.sorted = x.reader.Scan(engine.ScanOptions{Start: []byte("k"), End: []byte("l")})
	}
	return err
}

// close removes the index. A failure leaves only temporary files.
func (x *index) close() {
	if x.sorted != nil {
		x.sorted.Close()
		x.reader.Close()
	}
	if x.eng != nil {
		_ = x.eng.Close()
	}
	_ = os.RemoveAll(x.dir)
}
