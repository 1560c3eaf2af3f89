package supervisor

import (
	"fmt"

	"github.com/settkv/sett/internal/base/files"
	"github.com/settkv/sett/internal/storage/dbdir"
)

// Badger makes the name of a new value-log file durable, but without SyncWrites not its header. After a power cut the file
// can have its length and old blocks of the disk as its content, and Badger fails to open it. syncNewLog syncs the header
// before the first entry is written, and package recovery covers a power cut before that.

// syncNewLog syncs the newest value-log file, once. Badger has synced the older ones when it left them.
func (d *Database) syncNewLog() error {
	if d.cfg.NewestLog == nil {
		return nil
	}
	id := uint64(d.cfg.NewestLog())
	if d.syncedLogs.Load() > id {
		return nil
	}
	if err := files.Sync(dbdir.LogPath(d.cfg.Dir, id)); err != nil {
		return fmt.Errorf("sync a new value log: %w", err)
	}
	d.syncedLogs.Store(id + 1)
	return nil
}
