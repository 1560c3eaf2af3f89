package recovery

import (
	"errors"
	"fmt"
	"math"
	"os"
	"sync"

	badger "github.com/dgraph-io/badger/v2"

	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/internal/storage/table"
	"github.com/settkv/sett/internal/storage/tree"
)

const (
	// recoveryFactor is the size of a recovery open's memtable as a multiple of the normal size. A crash leaves at
	// most NumMemtables+2 memtables to replay, and a memtable exceeds its size by less than a third. So 8 is enough
	// for two memtables; recoveryOptions raises the factor for more.
	recoveryFactor = 8

	// recoveryFloorBytes is the smallest memtable for a recovery open, unless the value log is too small to fill it.
	// The log may have been written with a bigger memtable than is configured for this start.
	recoveryFloorBytes = 128 << 20

	// replayExpansion is the most bytes of memtable that one byte of value log can need. The smallest entries (a key
	// of a few bytes, no value) take a skip-list node of about a hundred bytes.
	replayExpansion = 8
)

// Recover does the recovery open of a database. It opens opt.Dir with a memtable that the replay cannot fill, runs no
// compaction, syncs the value log and closes the database. The following open then has nothing to replay. If the
// directory is missing or empty, Recover does nothing.
//
// Recover blocks for one replay and one flush, about a third of a second after a crash under full load. Its big
// memtable uses real memory only for replayed entries, but reserves address space: call Recover before a memory limit
// is set. It works for managed and ordinary databases, and discards no version of a key.
//
// Before the replay, Recover checks the value log and the index of each table. The blocks of the tables are verified
// when they are read: the caller must open the database with the Options of a Tree, and read it through that Tree.
//
// After an error the database must not be opened. The error matches ErrCorrupt if the files are corrupt, also if
// Badger panicked over them. Errors of the environment (see Guard) do not match it.
//
// Recover is for databases that may have been written without SyncWrites. It accepts the loss of the newest unsynced
// writes; the caller must know how much data there has to be.
func Recover(opt badger.Options) error { return recovery{opt: opt}.run() }

// RecoverInspect is like Recover, but for a small database that is always written with SyncWrites. It verifies all
// tables at once. No acknowledged write may be missing. So if the replayed part of the value log is corrupt anywhere
// except in its last write, the error matches ErrCorrupt. After the replay, and before it closes the database,
// RecoverInspect calls inspect with it. inspect may only read (db.View). Its error is returned after the close. inspect
// may be nil, and is not called for a missing or empty directory.
func RecoverInspect(opt badger.Options, inspect func(*badger.DB) error) error {
	return recovery{opt: opt, strict: true, inspect: inspect}.run()
}

// recovery is one recovery open.
type recovery struct {
	opt     badger.Options
	strict  bool // verify all tables, and accept only one torn write in the value log
	inspect func(*badger.DB) error
}

func (r recovery) run() error {
	present, err := dbdir.Exists(r.opt)
	if err == nil && present {
		err = r.open()
	}
	if err != nil {
		return fmt.Errorf("recover %s: %w", r.opt.Dir, err)
	}
	return nil
}

func (r recovery) open() error {
	crashed := !dbdir.WasCleanClose(r.opt.Dir)
	if crashed { // after a clean close there is nothing to replay
		if err := checkValueLogs(r.opt, r.strict); err != nil {
			return err
		}
	}
	// Verify the tables after the check of the value logs, so that the pages that Badger reads next are still cached.
	// Badger maps the tables, and for each missing page the kernel may read megabytes around it.
	if err := verifyAtStart(r.opt, r.strict); err != nil {
		return err
	}
	ropt, err := recoveryOptions(r.opt)
	if err != nil {
		return err
	}
	if crashed {
		if err := clearEmptyLog(r.opt.Dir); err != nil {
			return err
		}
	}
	ropt.Logger = replayGate{Logger: ropt.Logger, opt: ropt, torn: crashed && !r.strict}
	// ended gets the result of Close, or else the first failure of the tree, after which Close never returns.
	ended := make(chan error, 1)
	end := func(err error) {
		select {
		case ended <- err:
		default:
		}
	}
	lsm := &tree.Tree{PlainUpperLevels: true}

	// Use managed mode for ordinary databases too: there the discard timestamp is zero after an open, so the recovery
	// open drops no old version.
	db, err := OpenManaged(lsm.Options(ropt, end))
	if err != nil {
		return fmt.Errorf("open: %w", err)
	}
	lsm.Attach(db)
	if r.inspect != nil {
		err = r.inspect(db)
	}
	// Sync before Close. Close does not sync the value log, but its flush records a replay head at the end of the
	// log. After a power cut the head could lie beyond the data on disk.
	if serr := db.Sync(); serr != nil && err == nil {
		err = fmt.Errorf("sync: %w", serr)
	}
	go func() { end(db.Close()) }()
	if cerr := <-ended; cerr != nil && err == nil {
		err = fmt.Errorf("close: %w", cerr)
	}
	return err
}

// recoveryOptions converts the options of the normal open into those of the recovery open.
func recoveryOptions(opt badger.Options) (badger.Options, error) {
	logs, err := dbdir.ValueLogs(opt.Dir)
	if err != nil {
		return opt, err
	}
	var vlog int64 // not DirBytes, because the file system may compress them
	for _, path := range logs {
		info, err := os.Stat(path)
		if err != nil {
			return opt, err
		}
		vlog += info.Size()
	}
	factor := max(int64(math.Ceil(float64(opt.NumMemtables+3)*1.3)), recoveryFactor)
	size := max(factor*opt.MaxTableSize, recoveryFloorBytes)
	if vlog < math.MaxInt64/replayExpansion {
		size = min(size, max(opt.MaxTableSize, vlog*replayExpansion))
	}
	opt.MaxTableSize = size

	// Invariant (space for compaction): a compaction that runs out of disk space stops the node. The recovery open
	// therefore runs none. Level 0 has no limit, so that the flush in Close does not wait for a compaction.
	opt.NumCompactors = 0
	opt.CompactL0OnClose = false
	opt.KeepL0InMemory = false
	opt.NumLevelZeroTablesStall = math.MaxInt32

	opt.ReadOnly = false
	opt.Truncate = true
	return opt, nil
}

// clearEmptyLog empties the newest value-log file if it has only a header. Badger then writes a new header.
func clearEmptyLog(dir string) error {
	logs, err := dbdir.ValueLogs(dir)
	if err != nil || len(logs) == 0 {
		return err
	}
	newest := logs[len(logs)-1]
	info, err := os.Stat(newest)
	if err != nil || info.Size() > dbdir.LogHeaderBytes {
		return err
	}
	return os.Truncate(newest, 0)
}

// verifyAtStart verifies what Badger reads of the tables when it opens the database. With whole, or after ScheduleVerify, it
// verifies all blocks.
func verifyAtStart(opt badger.Options, whole bool) error {
	verifyAll := dbdir.VerifyScheduled(opt.Dir)
	err := verifyTables(opt, whole || verifyAll)
	switch {
	case errors.Is(err, dbdir.ErrCorrupt):
		dbdir.ScheduleVerify(opt.Dir)
	case err == nil && verifyAll:
		return dbdir.MarkVerified(opt.Dir)
	}
	return err
}

// verifyWorkers is the number of tables that a start reads in parallel. More would not be faster.
const verifyWorkers = 3

// verifyTables verifies all tables in the manifest; see table.File.Verify.
func verifyTables(opt badger.Options, whole bool) error {
	tables, err := table.Named(opt)
	if err != nil {
		return err
	}
	var workers sync.WaitGroup
	next, errs := make(chan *table.File), make([]error, verifyWorkers)
	for i := range errs {
		workers.Go(func() {
			for t := range next {
				errs[i] = errors.Join(errs[i], t.Verify(whole))
			}
		})
	}
	for _, t := range tables {
		next <- t
	}
	close(next)
	workers.Wait()
	return errors.Join(errs...)
}
