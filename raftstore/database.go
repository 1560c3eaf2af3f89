package raftstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	badger "github.com/dgraph-io/badger/v2"

	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/internal/storage/recovery"
	"github.com/settkv/sett/internal/storage/supervisor"
	"github.com/settkv/sett/internal/storage/tree"
)

// database is one of the two BadgerStores. The store's supervisor watches it.
type database struct {
	*supervisor.Database
	name  string
	opt   badger.Options
	seams seams
	fail  func(error)

	reads   atomic.Uint64
	writeMu sync.Mutex // held for one write or one range deletion

	// Calls may use these handles only between Enter and Leave.
	in   inner
	tree tree.Tree // verifies what in reads
}

func newDatabase(watcher *supervisor.Supervisor, name string, opt badger.Options, store Config) *database {
	d := &database{name: name, opt: opt, seams: store.seams, fail: func(err error) { _ = watcher.Fail(err) }}
	d.tree.ValuesInLog = true
	cfg := supervisor.DatabaseConfig{
		Name: name, Dir: opt.Dir, DropLog: d.tree.DropLog, Close: d.close,
		LevelZero: d.tree.LevelZero, MaxLevelZero: 8,
	}
	if !d.seams.exactLogs {
		cfg.LogFileBytes = opt.ValueLogFileSize
	}
	d.Database = watcher.Add(cfg)
	return d
}

// recover prepares the directory for open: it removes dropped logs, checks the tables and replays the write-ahead log.
func (d *database) recover(inspect func(*badger.DB) error) error {
	if err := d.removeDeleted(); err != nil {
		return err
	}
	if err := dbdir.CheckTables(d.opt.Dir, dbdir.WasCleanClose(d.opt.Dir)); err != nil {
		return err
	}
	return recovery.RecoverInspect(d.opt, inspect) // Invariant (two-crash recovery)
}

// open opens the BadgerStore. The caller must have called recover.
func (d *database) open() error {
	// The directory's own directory entry must be durable before any write in it is acknowledged.
	if err := makeDir(d.opt.Dir); err != nil {
		return err
	}
	opt := d.opt
	if d.seams.tune != nil {
		opt = d.seams.tune(d.name, opt)
	}
	in, db, err := openInner(d.tree.Options(opt, d.fail))
	if err != nil {
		return fmt.Errorf("open %s: %w", d.name, err)
	}
	if d.seams.wrap != nil {
		in = d.seams.wrap(d.name, in)
	}
	d.in = in
	d.tree.Attach(db)
	return nil
}

// write runs the write f. Every error of f is final, except badger.ErrTxnTooBig, after which nothing was written. The
// caller holds writeMu.
func (d *database) write(what string, f func(inner) error) error {
	if err := d.Enter(); err != nil {
		return err
	}
	defer d.Leave()
	var rejected error
	if err := d.Write(what, func() error {
		err := f(d.in)
		if errors.Is(err, badger.ErrTxnTooBig) {
			rejected, err = err, nil
		}
		return err
	}); err != nil {
		return err
	}
	return rejected
}

// read runs the read f. Its errors are not final here: the caller decides. A panic in f becomes an error that matches
// ErrCorrupt.
func (d *database) read(f func(inner) error) (err error) {
	if err := d.Enter(); err != nil {
		return err
	}
	defer d.Leave()
	d.reads.Add(1)
	defer dbdir.CatchPanic(&err)
	return f(d.in)
}

// replace drops all data: it closes the database, renames its directory and opens a new database. The rename makes the
// change atomic, so a crash keeps all of the data or none. The caller holds writeMu. Every error is final.
func (d *database) replace() error {
	return d.Replace("drop everything", func() error {
		if err := d.close(); err != nil {
			return err
		}
		if err := d.renameAway(); err != nil {
			return err
		}
		if err := d.open(); err != nil {
			return err
		}
		return d.removeDeleted()
	})
}

// discard drops the directory of a closed database, so that open creates a new one. A crash keeps all of the directory or none.
func (d *database) discard() error {
	if _, err := os.Lstat(d.opt.Dir); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err := d.renameAway(); err != nil {
		return fmt.Errorf("discard %s: %w", d.name, err)
	}
	return d.removeDeleted()
}

// deletedName is in the name of each directory that was dropped and is still to be removed.
const deletedName = ".deleted-"

func (d *database) renameAway() error {
	dir := d.opt.Dir
	for n := 1; ; n++ {
		to := dir + deletedName + strconv.Itoa(n)
		if _, err := os.Lstat(to); err == nil {
			continue
		}
		if err := os.Rename(dir, to); err != nil {
			return err
		}
		return files.Sync(filepath.Dir(dir))
	}
}

func (d *database) removeDeleted() error {
	parent, base := filepath.Split(d.opt.Dir)
	entries, err := os.ReadDir(parent)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), base+deletedName) {
			if err := os.RemoveAll(filepath.Join(parent, e.Name())); err != nil {
				return err
			}
		}
	}
	return nil
}

// close closes the BadgerStore if it is open.
func (d *database) close() error {
	if d.in == nil {
		return nil
	}
	in := d.in
	d.in = nil
	return in.Close()
}
