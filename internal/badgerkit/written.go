package badgerkit

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dgraph-io/badger/v2/table"
)

// Messages that Badger logs after it has opened all tables (openedMessage), and before it writes a table: in a
// compaction, unless the table would have no keys (outputMessage), and in a flush (flushMessage).
const (
	openedMessage = "All %d tables opened in %s\n"
	outputMessage = "LOG Compact. Added %d keys. Skipped %d keys. Iteration took: %v"
	flushMessage  = "Storing value log head: %+v\n"
)

// outputsMessage is logged by a compaction after it has written its tables, and before the manifest names them
// instead of the old ones.
const outputsMessage = "Discard stats: %v"

// writtenPoll is the interval at which wait checks the tables.
const writtenPoll = 5 * time.Millisecond

// written checks that all tables exist that Badger has begun to write. A compaction that fails to write a table
// continues without it, and deletes the old tables with the same keys.
//
// Badger does not report the numbers of a compaction's tables. But it numbers all tables without gaps, so it is
// enough to count the tables that it has begun.
type written struct {
	dir     string
	timeout time.Duration
	sync    func(path string) error // if not nil, it is called once for each complete table

	mu    sync.Mutex
	last  uint64 // number of the last table that Badger has begun
	whole uint64 // all tables up to this number have been seen complete
}

// reset sets the numbers from the tables in the directory.
func (w *written) reset() {
	w.mu.Lock()
	defer w.mu.Unlock()
	ids, _, _ := tableFiles(w.dir) // after an error, the first compaction fails
	w.last = slices.Max(append(slices.Collect(maps.Keys(ids)), 0))
	w.whole = w.last
}

func (w *written) begin() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.last++
}

// wait returns when all tables that Badger has begun are complete and durable. Badger begins no other table meanwhile. Every
// compaction calls wait before it deletes tables, so no missing table is overlooked.
func (w *written) wait() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	// Count only the pauses, because the process may have been suspended for longer than timeout.
	for waited := time.Duration(0); w.whole < w.last; waited += writtenPoll {
		mapped := mappedTables(w.dir)
		for w.whole < w.last && w.isWhole(w.whole+1, mapped) {
			if w.sync != nil {
				if err := w.sync(table.NewFilename(w.whole+1, w.dir)); err != nil {
					return fmt.Errorf("sync a new table: %w", err)
				}
			}
			w.whole++
		}
		if w.whole == w.last {
			break
		}
		if waited > w.timeout {
			return fmt.Errorf("a compaction was stopped: table %s was not written", table.NewFilename(w.whole+1, w.dir))
		}
		<-time.After(writtenPoll)
	}
	return nil
}

// isWhole reports whether a table was written completely. Badger maps a table after it has written it, and only if
// the disk reported no error. A file that is not mapped may look complete although it is not on the disk. mapped is
// empty only if the system does not list mapped files, because the tables that a compaction reads are always mapped;
// isWhole then checks the table's index.
func (w *written) isWhole(id uint64, mapped map[uint64]bool) bool {
	if len(mapped) > 0 {
		return mapped[id]
	}
	t := tableFile{path: table.NewFilename(id, w.dir)}
	f, err := t.open()
	if err == nil {
		defer f.Close()
		_, err = t.indexData(f)
	}
	return err == nil
}

// mappedTables returns the ids of the tables in dir that this process has mapped, or nil if the system does not list
// them.
func mappedTables(dir string) map[uint64]bool {
	list, err := os.ReadFile("/proc/self/maps")
	if err != nil {
		return nil
	}
	if dir, err = filepath.Abs(dir); err == nil {
		dir, err = filepath.EvalSymlinks(dir)
	}
	if err != nil {
		return nil
	}
	ids := make(map[uint64]bool)
	for line := range strings.Lines(string(list)) {
		_, name, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " "+dir+"/")
		if id, ok := table.ParseFileID(name); ok && !strings.Contains(name, "/") {
			ids[id] = true
		}
	}
	return ids
}
