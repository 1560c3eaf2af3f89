package recovery

import (
	"errors"
	"sync"

	badger "github.com/dgraph-io/badger/v2"

	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/internal/storage/table"
)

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
