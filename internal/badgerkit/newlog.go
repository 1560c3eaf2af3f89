package badgerkit

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"

	"github.com/settkv/sett/internal/files"
)

// Badger makes the name of a new value-log file durable, but without SyncWrites not its header. After a power cut the file
// can have its length and old blocks of the disk as its content, and Badger fails to open it. newLogs syncs the header
// before the first entry is written, and clearEmptyLog covers a power cut before that.

// newLogs syncs the value-log files that Badger begins. The zero value is ready for use.
type newLogs struct {
	mu   sync.Mutex
	id   uint64 // of the next file to sync
	path string // of that file; empty before the first call
}

// sync syncs the files in dir that are new since its last call; the first call syncs the newest file. It costs one lookup of
// a name if there is none.
func (n *newLogs) sync(dir string) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.path == "" {
		logs, err := valueLogs(dir)
		if err != nil || len(logs) == 0 {
			return err
		}
		path := logs[len(logs)-1]
		if n.id, err = strconv.ParseUint(strings.TrimSuffix(filepath.Base(path), ".vlog"), 10, 32); err != nil {
			return err
		}
		n.path = path
	}
	for {
		_, err := os.Lstat(n.path) // needs no file descriptor, of which none may be left
		if err == nil {
			err = files.Sync(n.path)
		}
		if errors.Is(err, os.ErrNotExist) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("sync a new value log: %w", err)
		}
		n.id++
		n.path = logPath(dir, n.id)
	}
}

func logPath(dir string, id uint64) string { return filepath.Join(dir, fmt.Sprintf("%06d.vlog", id)) }

// clearEmptyLog empties the newest value-log file if it has only a header. Badger then writes a new header.
func clearEmptyLog(dir string) error {
	logs, err := valueLogs(dir)
	if err != nil || len(logs) == 0 {
		return err
	}
	newest := logs[len(logs)-1]
	info, err := os.Stat(newest)
	if err != nil || info.Size() > logHeaderBytes {
		return err
	}
	return os.Truncate(newest, 0)
}
