package engine

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"

	badger "github.com/dgraph-io/badger/v2"
	"github.com/dgraph-io/badger/v2/pb"

	"github.com/settkv/sett/internal/base/files"
	"github.com/settkv/sett/internal/storage/dbdir"
)

// RestoreWriter fills a new database with records in the order of an export. It must not be used concurrently, and
// must be closed or aborted.
type RestoreWriter struct {
	cfg   Config
	db    *badger.DB
	sw    *badger.StreamWriter
	err   error // the first failure, or ErrClosed
	ended bool

	key   []byte // of the last record, nil before the first one
	batch pb.KVList
	size  int
}

const (
	// restoreBatchBytes is the size of a batch for Badger's stream writer.
	restoreBatchBytes = 1 << 20
	// restoredSeq is the sequence number of all records in a restored database.
	restoredSeq = 1
)

// CreateRestore starts a restore into cfg.Dir, which must be missing or empty. The directory holds a usable database
// only after Close has returned nil.
func CreateRestore(cfg Config) (*RestoreWriter, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	if err := os.MkdirAll(cfg.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("create restore: %w", err)
	}
	switch entries, err := files.ReadDir(cfg.Dir); {
	case err != nil:
		return nil, fmt.Errorf("create restore: %w", err)
	case len(entries) > 0:
		return nil, fmt.Errorf("create restore: %s is not empty", cfg.Dir)
	}
	db, _, err := openDB(cfg, nil)
	if err != nil {
		return nil, fmt.Errorf("create restore: %w", err)
	}
	w := &RestoreWriter{cfg: cfg, db: db, sw: db.NewStreamWriter()}
	if err := w.sw.Prepare(); err != nil {
		w.Abort()
		return nil, fmt.Errorf("create restore: %w", err)
	}
	return w, nil
}

// Write adds records. Their keys must be strictly ascending, also across calls. Write keeps no reference to the
// records. After an error, only Abort and Close are useful, and both remove the restore.
func (w *RestoreWriter) Write(records ...Record) error {
	if w.err != nil {
		return w.err
	}
	for i := range records {
		if err := w.add(&records[i]); err != nil {
			w.err = fmt.Errorf("restore: %w", err)
			return w.err
		}
	}
	return nil
}

func (w *RestoreWriter) add(r *Record) error {
	isState := bytes.Equal(r.Key, stateKey)
	if w.key == nil && !isState {
		// Open needs the state's record to find the newest commit.
		if err := w.add(&Record{Key: stateKey}); err != nil {
			return err
		}
	}
	if !isState {
		if err := checkKey(r.Key); err != nil {
			return err
		}
	}
	if err := checkValue(r.Value); err != nil {
		return err
	}
	// Badger panics on keys that are out of order, in a goroutine of its own.
	if bytes.Compare(r.Key, w.key) <= 0 {
		return fmt.Errorf("%w: records out of order", ErrInvalid)
	}
	w.key = append(w.key[:0], r.Key...)
	stored := sealed(r.Key, r.Value) // Badger keeps a reference to the value until it has built the table
	w.batch.Kv = append(w.batch.Kv, &pb.KV{Key: bytes.Clone(r.Key), Value: stored, Version: restoredSeq, StreamId: 1})
	w.size += entryBytes(len(r.Key), len(r.Value))
	if w.size >= restoreBatchBytes {
		return w.send()
	}
	return nil
}

func (w *RestoreWriter) send() error {
	if w.size == 0 {
		return nil
	}
	// Badger panics if it cannot write a table.
	free, err := w.cfg.freeBytes(w.cfg.Dir)
	if err != nil {
		return err
	}
	if free < w.cfg.MinFreeBytes {
		return fmt.Errorf("%w: %s has %d MiB free", dbdir.ErrNoSpace, w.cfg.Dir, free>>20)
	}
	err = w.sw.Write(&w.batch)
	w.batch.Kv, w.size = nil, 0
	return err
}

// Close writes the remaining records, syncs and closes the database. Only if Close returns nil does the directory hold a
// database, which the caller must then open and compare with the records. After an error Close removes the directory, like
// Abort.
func (w *RestoreWriter) Close() error {
	if w.ended {
		return w.err
	}
	if w.err == nil {
		w.err = w.finish()
	}
	if w.err != nil {
		err := w.err
		w.Abort()
		return err
	}
	w.ended, w.err = true, ErrClosed
	return nil
}

func (w *RestoreWriter) finish() error {
	if err := w.send(); err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	if err := w.sw.Flush(); err != nil {
		return fmt.Errorf("restore: flush: %w", err)
	}
	if err := w.db.Sync(); err != nil {
		return fmt.Errorf("restore: sync: %w", err)
	}
	db := w.db
	w.db = nil
	if err := db.Close(); err != nil {
		return fmt.Errorf("restore: close: %w", err)
	}
	return files.Sync(filepath.Dir(w.cfg.Dir))
}

// Abort ends the restore and removes its files. It is idempotent, and has no effect after Close.
func (w *RestoreWriter) Abort() {
	if w.ended {
		return
	}
	w.ended = true
	if w.err == nil {
		w.err = ErrClosed
	}
	if w.db != nil {
		// Only Flush ends the goroutines of the stream writer.
		if err := w.sw.Flush(); err != nil {
			w.cfg.Logger.Warn("abort restore: flush", "error", err)
		}
		if err := w.db.Close(); err != nil {
			w.cfg.Logger.Warn("abort restore: close", "error", err)
		}
		w.db = nil
	}
	if err := os.RemoveAll(w.cfg.Dir); err != nil {
		w.cfg.Logger.Warn("abort restore: remove", "error", err)
	}
}
