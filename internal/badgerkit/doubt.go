package badgerkit

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync"

	badger "github.com/dgraph-io/badger/v2"
)

// doubtName is the file whose presence makes the next start verify all tables.
const doubtName = "VERIFY"

// Doubt makes the next Recover of the database in dir verify all of its tables. It is called when a running node
// finds damage. The node has to stop then, and its next start must find out at once, not minutes later, whether the
// disk is damaged. A Tree calls Doubt by itself.
func Doubt(dir string) {
	// If this fails, the damage is found when it is read again.
	_ = os.WriteFile(filepath.Join(dir, doubtName), nil, 0o600)
}

// Doubted reports whether Doubt was called for dir, and no Recover has verified all tables since.
func Doubted(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, doubtName))
	return err == nil
}

// verifyAtStart verifies what Badger reads of the tables when it opens the database. With whole, or after Doubt, it
// verifies all blocks.
func verifyAtStart(opt badger.Options, whole bool) error {
	doubted := Doubted(opt.Dir)
	err := verifyTables(opt, whole || doubted)
	switch {
	case errors.Is(err, ErrCorrupt):
		Doubt(opt.Dir)
	case err == nil && doubted:
		return os.Remove(filepath.Join(opt.Dir, doubtName))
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
		own := blocksOf(blocks, []byte(ownPrefix), []byte(ownPrefix+"\xff"))
		blocks = slices.Compact(slices.Concat(blocks[:1], own, blocks[len(blocks)-1:]))
	}
	return t.check(blocks...)
}
