package badgerkit

import (
	"bytes"
	"errors"
	"reflect"
	"slices"
	"sync/atomic"
	"time"
	"unsafe"

	badger "github.com/dgraph-io/badger/v2"
	"github.com/dgraph-io/badger/v2/y"
)

// MergeStep describes a step of Merge. The step rewrites level 0, or one table of another level, together with the
// overlapping tables of the next level.
type MergeStep struct {
	Level int    // of the tree, 0 is the newest
	Bytes uint64 // read, and at most written
}

// logRotatesToFlush is the option LogRotatesToFlush of BaseOptions.
const logRotatesToFlush = 1

// busyPoll is the interval at which Merge tries a level again whose tables Badger is compacting.
const busyPoll = 10 * time.Millisecond

// Merge merges the tables that db has at the beginning down to the last level, which drops replaced and deleted values.
// It calls next before each step and stops if next returns false. done reports whether all steps were done.
//
// Badger's own compactions continue, so that writes don't wait for a merge. db must have been opened with
// Tree.Options.
func Merge(db *badger.DB, next func(MergeStep) bool) (done bool, err error) {
	for level := 0; ; level++ {
		var newest uint64 // tables that reach the level later are left to the next merge
		for _, t := range db.Tables(false) {
			newest = max(newest, t.ID)
		}
		for {
			tables := db.Tables(false)
			// Tables of level 0 can overlap each other, so they are always compacted.
			if level > 0 && !slices.ContainsFunc(tables, func(t badger.TableInfo) bool { return t.Level > level }) {
				return true, nil
			}
			if !slices.ContainsFunc(tables, func(t badger.TableInfo) bool { return t.Level == level && t.ID <= newest }) {
				break
			}
			if !next(nextStep(tables, level)) {
				return false, nil
			}
			if err := compact(db, level); errors.Is(err, errBusy) {
				<-time.After(busyPoll)
			} else if err != nil {
				return false, err
			}
		}
	}
}

// compact compacts level 0, or the table of another level that overlaps the fewest tables of the next level. It returns
// errBusy if other compactions use these tables.
//
// Badger does the same by itself, but only when the level is full. New values under new keys overlap nothing and go first,
// so the deletions of old ones would stay in the upper levels, and the old values in the last one. Badger's exported
// DB.Flatten does not help: it stops all other compactions and starts again with level 0 after each step, so it makes
// writes wait and does not end while there are any.
func compact(db *badger.DB, level int) error {
	levels := reflect.ValueOf(db).Elem().FieldByName("lc").UnsafePointer()
	return doCompact(levels, mergeID, compactionPriority{level: level, score: mergeScore})
}

// FlushAtNextWrite makes Badger write the memtable of db to disk when the next write arrives, however small the memtable
// is. Badger has no call for this, but does it after it has begun new value-log files, which it counts.
func FlushAtNextWrite(db *badger.DB) {
	rotations := reflect.ValueOf(db).Elem().FieldByName("logRotates").Addr().UnsafePointer()
	atomic.AddInt32((*int32)(rotations), logRotatesToFlush)
}

// Badger logs these two numbers with each compaction. Its own compactors have small ids, and DB.Flatten uses 175 and 1.71.
const (
	mergeID    = 176
	mergeScore = 1.72
)

// compactionPriority has the fields of Badger's type of that name.
type compactionPriority struct {
	level int
	score float64
	_     [][]byte
}

//go:linkname doCompact github.com/dgraph-io/badger/v2.(*levelsController).doCompact
func doCompact(levels unsafe.Pointer, id int, p compactionPriority) error

//go:linkname errBusy github.com/dgraph-io/badger/v2.errFillTables
var errBusy error

// nextStep describes what compact does on the given level.
func nextStep(tables []badger.TableInfo, level int) MergeStep {
	s := MergeStep{Level: level}
	var top, below []badger.TableInfo
	for _, t := range tables {
		switch t.Level {
		case level:
			top = append(top, t)
		case level + 1:
			below = append(below, t)
		}
	}
	if level == 0 {
		for _, t := range append(top, below...) {
			s.Bytes += t.EstimatedSz
		}
		return s
	}
	fewest := len(below) + 1
	for _, t := range top {
		size, n := t.EstimatedSz, 0
		for _, b := range below {
			if bytes.Compare(y.ParseKey(b.Left), y.ParseKey(t.Right)) <= 0 && bytes.Compare(y.ParseKey(t.Left), y.ParseKey(b.Right)) <= 0 {
				size += b.EstimatedSz
				n++
			}
		}
		if n < fewest || n == fewest && size > s.Bytes {
			fewest, s.Bytes = n, size
		}
	}
	return s
}
