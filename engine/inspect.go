package engine

import (
	"errors"
	"fmt"

	badger "github.com/dgraph-io/badger/v2"

	"github.com/settkv/sett/internal/storage/recovery"
	"github.com/settkv/sett/internal/storage/supervisor"
	"github.com/settkv/sett/internal/storage/tree"
)

// Inspect opens a database read-only and calls fn with a reader of the newest complete commit. Inspect changes nothing in the
// directory. After a crash it needs temporary space for a copy of the write-ahead log.
func Inspect(cfg Config, fn func(*Reader) error) (err error) {
	cfg = cfg.withDefaults()
	e := &Engine{cfg: cfg, tree: new(tree.Tree)}
	supervision := e.supervision()
	supervision.StopBytes, supervision.ReserveBytes = 0, nil // nothing is written
	if e.supervisor, err = supervisor.New(supervision); err != nil {
		return fmt.Errorf("inspect data store: %w", err)
	}
	if err := recovery.OpenReadOnly(cfg.options(), cfg.EncryptionKeys, func(o badger.Options) (err error) {
		e.db, err = recovery.OpenManaged(o)
		return err
	}); err != nil {
		return fmt.Errorf("inspect data store: %w", err)
	}
	e.tree.Attach(e.db)
	e.data = e.supervisor.Add(supervisor.DatabaseConfig{Name: "data", Dir: cfg.Dir, Close: func() error {
		_ = e.db.Close() // see OpenReadOnly
		return nil
	}})
	e.readers.init()
	return errors.Join(e.inspect(fn), e.supervisor.Close())
}

func (e *Engine) inspect(fn func(*Reader) error) error {
	if err := e.findNewest(); err != nil {
		return err
	}
	r, err := e.Read()
	if err != nil {
		return err
	}
	defer r.Close()
	return fn(r)
}
