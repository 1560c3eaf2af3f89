package engine

import (
	"errors"
	"math"

	badger "github.com/dgraph-io/badger/v2"

	"github.com/settkv/sett/internal/storage/recovery"
	"github.com/settkv/sett/internal/storage/supervisor"
	"github.com/settkv/sett/internal/storage/tree"
)

var errReadOnly = errors.New("the data store is open read-only")

func (e *Engine) openReadOnly() (err error) {
	e.unlogged.Store(true)
	supervision := e.supervision()
	supervision.StopBytes, supervision.ReserveBytes = 0, nil // nothing is written
	if e.supervisor, err = supervisor.New(supervision); err != nil {
		return err
	}
	if err := recovery.OpenReadOnly(e.cfg.options(), e.cfg.EncryptionKeys, func(o badger.Options) (err error) {
		e.db, err = recovery.OpenManaged(o)
		return err
	}); err != nil {
		return err
	}
	e.tree = new(tree.Tree)
	e.tree.Attach(e.db)
	e.data = e.supervisor.Add(supervisor.DatabaseConfig{
		Name: "data", Dir: e.cfg.Dir, LevelZero: e.tree.LevelZero, MaxLevelZero: math.MaxInt,
		Close: func() error {
			e.evictReaders()
			e.tree.Flush()   // leaves an empty memtable, which Badger does not try to write
			_ = e.db.Close() // see OpenReadOnly
			return nil
		},
	})
	return nil
}
