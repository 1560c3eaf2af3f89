package badgerkit

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/settkv/sett/internal/base/files"
)

// Badger makes the name of a new value-log file durable, but without SyncWrites not its header. After a power cut the file
// can have its length and old blocks of the disk as its content, and Badger fails to open it. syncNewLog syncs the header
// before the first entry is written, and clearEmptyLog covers a power cut before that.

// syncNewLog syncs the newest value-log file, once. Badger has synced the older ones when it left them.
func (d *Database) syncNewLog() error {
	if d.cfg.NewestLog == nil {
		return nil
	}
	id := uint64(d.cfg.NewestLog())
	if d.syncedLogs.Load() > id {
		return nil
	}
	if err := files.Sync(logPath(d.cfg.Dir, id)); err != nil {
		return fmt.Errorf("sync a new value log: %w", err)
	}
	d.syncedLogs.Store(id + 1)
	return nil
}

// NewestLog returns the id of the value-log file that is being written.
func (t *Tree) NewestLog() uint32 { return t.open.Load().newestLog() }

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
