package engine

import (
	"errors"
	"fmt"

	"github.com/settkv/sett/internal/badgerkit"
)

// Inspect opens a database read-only and calls fn with a reader of the newest commit. The database must have been
// closed cleanly. Inspect changes nothing in the directory.
func Inspect(cfg Config, fn func(*Reader) error) error {
	cfg = cfg.withDefaults()
	o, err := badgerkit.ReadOnly(cfg.options(), cfg.EncryptionKeys)
	if err != nil {
		return fmt.Errorf("inspect data store: %w", err)
	}
	e := &Engine{cfg: cfg, tree: new(badgerkit.Tree)}
	supervision := e.supervision()
	supervision.StopBytes, supervision.ReserveBytes = 0, nil // nothing is written
	if e.supervisor, err = badgerkit.NewSupervisor(supervision); err != nil {
		return fmt.Errorf("inspect data store: %w", err)
	}
	if e.db, err = badgerkit.OpenManaged(o); err != nil {
		return fmt.Errorf("inspect data store: %w", err)
	}
	e.tree.Attach(e.db)
	e.data = e.supervisor.Add(badgerkit.DatabaseConfig{Name: "data", Dir: cfg.Dir, Close: e.db.Close})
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
