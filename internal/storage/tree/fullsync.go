package tree

import (
	"fmt"

	badger "github.com/dgraph-io/badger/v2"

	"github.com/settkv/sett/internal/storage/dbdir"
)

// Invariant (synced before acknowledged): Badger writes value logs with SyncWrites through O_DSYNC. On macOS that only hands
// the data to the drive, which may keep it in its cache and write it in any order. F_FULLFSYNC empties the cache, and
// os.File.Sync uses it. There a logSyncer therefore syncs the value log after each synced write, before Badger acknowledges it
// or begins the next one. All other files are synced with os.File.Sync.

// logWrittenMessage is logged by Badger's one writing goroutine after each write to the value log.
const logWrittenMessage = "Done"

// logSyncer is a logger that calls syncLog, for which Badger has no hook.
type logSyncer struct {
	badger.Logger
	tree *Tree
	dir  string
}

func (g logSyncer) Debugf(format string, args ...any) {
	if format == logWrittenMessage {
		g.syncLog()
	}
	g.Logger.Debugf(format, args...)
}

// syncLog makes the last write to the value log durable. Badger has synced the older files when it left them. After an error the
// write returns, but Database.Write reports the failure instead of its success.
func (g logSyncer) syncLog() {
	var path string
	var err error
	if in := g.tree.open.Load(); in != nil {
		path = dbdir.LogPath(g.dir, uint64(in.db.NewestLog()))
	} else { // the open has not returned yet
		var logs []string
		if logs, err = dbdir.ValueLogs(g.dir); len(logs) > 0 {
			path = logs[len(logs)-1]
		}
	}
	if err == nil {
		err = g.tree.fullSync(path)
	}
	if err != nil {
		g.tree.fail(fmt.Errorf("sync the value log: %w", err))
	}
}
