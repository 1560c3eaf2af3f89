package engine

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"

	badger "github.com/dgraph-io/badger/v2"

	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/internal/framing"
	"github.com/settkv/sett/internal/storage/dbdir"
)

// RestoreWriter fills a new database with records in the order of an export. It checks them, and passes them to
// Badger's DB.Load in small frames (see tree.Tree.Load). It must not be used concurrently, and must be closed or
// aborted.
type RestoreWriter struct {
	cfg   Config
	db    *badger.DB
	err   error // the first failure, or ErrClosed
	ended bool

	backup  *io.PipeWriter // the input of the load
	loading sync.WaitGroup
	loadErr error // valid after loading

	key    []byte // of the last record, nil before the first one
	stored []byte // its value with the checksum
	frame  []byte // the collected records, after space for their length
}

const (
	// restoreFrameBytes is the size at which a frame is passed to Badger.
	restoreFrameBytes = 256 << 10
	// frameLengthBytes is the size of the length that begins a frame.
	frameLengthBytes = 8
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
	db, lsm, err := openDB(cfg, nil)
	if err != nil {
		return nil, fmt.Errorf("create restore: %w", err)
	}
	pr, pw := io.Pipe()
	w := &RestoreWriter{cfg: cfg, db: db, backup: pw, frame: make([]byte, frameLengthBytes)}
	w.loading.Go(func() { w.loadErr = lsm.Load(pr) })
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
	if bytes.Compare(r.Key, w.key) <= 0 {
		return fmt.Errorf("%w: records out of order", ErrInvalid)
	}
	w.key = append(w.key[:0], r.Key...)
	w.stored = framing.AppendStored(w.stored[:0], r.Key, r.Value)
	w.frame = framing.AppendRecord(w.frame, &framing.Record{Key: r.Key, Value: w.stored, Version: restoredSeq})
	if len(w.frame) >= restoreFrameBytes {
		return w.send()
	}
	return nil
}

func (w *RestoreWriter) send() error {
	if len(w.frame) == frameLengthBytes {
		return nil
	}
	// The current database shares the disk, and ends the process if it is full.
	free, err := w.cfg.freeBytes(w.cfg.Dir)
	if err != nil {
		return err
	}
	if free < w.cfg.MinFreeBytes {
		return fmt.Errorf("%w: %s has %d MiB free", dbdir.ErrNoSpace, w.cfg.Dir, free>>20)
	}
	binary.LittleEndian.PutUint64(w.frame, uint64(len(w.frame)-frameLengthBytes))
	if _, err := w.backup.Write(w.frame); err != nil {
		return cmp.Or(w.endLoad(err), err)
	}
	w.frame = w.frame[:frameLengthBytes]
	return nil
}

// endLoad ends the input of the load, as complete if cause is nil, and waits for its result.
func (w *RestoreWriter) endLoad(cause error) error {
	_ = w.backup.CloseWithError(cause) // never fails
	w.loading.Wait()
	return w.loadErr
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
	if err := w.endLoad(nil); err != nil {
		return fmt.Errorf("restore: load: %w", err)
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
		_ = w.endLoad(ErrClosed) // the result is deleted
		if err := w.db.Close(); err != nil {
			w.cfg.Logger.Warn("abort restore: close", "error", err)
		}
		w.db = nil
	}
	if err := os.RemoveAll(w.cfg.Dir); err != nil {
		w.cfg.Logger.Warn("abort restore: remove", "error", err)
	}
}
