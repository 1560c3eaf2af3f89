package badgerkit

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync"

	badger "github.com/dgraph-io/badger/v2"
	"github.com/dgraph-io/badger/v2/pb"
)

// verifyName is the file whose presence makes the next start verify all tables.
const verifyName = "VERIFY"

// ScheduleVerify makes the next Recover of the database in dir verify all of its tables. It is called when a running
// node finds corruption. The node has to stop then, and its next start must find out at once, not minutes later, whether
// the disk is corrupt. A Tree calls ScheduleVerify by itself.
func ScheduleVerify(dir string) {
	// If this fails, the corruption is found when it is read again.
	_ = os.WriteFile(filepath.Join(dir, verifyName), nil, 0o600)
}

// VerifyScheduled reports whether ScheduleVerify was called for dir, and no Recover has verified all tables since.
func VerifyScheduled(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, verifyName))
	return err == nil
}

// verifyAtStart verifies what Badger reads of the tables when it opens the database. With whole, or after ScheduleVerify, it
// verifies all blocks.
func verifyAtStart(opt badger.Options, whole bool) error {
	verifyAll := VerifyScheduled(opt.Dir)
	err := verifyTables(opt, whole || verifyAll)
	switch {
	case errors.Is(err, ErrCorrupt):
		ScheduleVerify(opt.Dir)
	case err == nil && verifyAll:
		return os.Remove(filepath.Join(opt.Dir, verifyName))
	}
	return err
}

// verifyWorkers is the number of tables that a start reads in parallel. More would not be faster.
const verifyWorkers = 3

// verifyTables calls verifyFile for all tables in the manifest.
func verifyTables(opt badger.Options, whole bool) error {
	tables, err := namedTables(opt)
	if err != nil {
		return err
	}
	var workers sync.WaitGroup
	next, errs := make(chan *tableFile), make([]error, verifyWorkers)
	for i := range errs {
		workers.Go(func() {
			for t := range next {
				errs[i] = errors.Join(errs[i], verifyFile(t, whole))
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

// verifyFile verifies the index of a table and, with whole, all blocks. Otherwise it verifies the first and the last
// block, and those with Badger's own keys.
func verifyFile(t *tableFile, whole bool) error {
	index, err := t.index()
	if err != nil {
		return err
	}
	blocks := index.Offsets
	if !whole {
		blocks = blocksOfOpen(blocks)
	}
	return t.check(blocks...)
}

// blocksOfOpen returns the blocks of a table that Badger reads when it opens the database, in order.
func blocksOfOpen(blocks []*pb.BlockOffset) []*pb.BlockOffset {
	own := blocksOf(blocks, []byte(ownPrefix), []byte(ownPrefix+"\xff"))
	return slices.Compact(slices.Concat(blocks[:1], own, blocks[len(blocks)-1:]))
}
