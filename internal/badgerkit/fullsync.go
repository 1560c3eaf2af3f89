package badgerkit

import (
	"fmt"
	"runtime"

	"github.com/settkv/sett/internal/files"
)

// Invariant (synced before acknowledged): Badger writes tables, and value logs with SyncWrites, through O_DSYNC. On macOS that
// only hands the data to the drive, which may keep it in its cache and write it in any order. F_FULLFSYNC empties the cache, and
// os.File.Sync uses it. There the compactionGate therefore syncs
//
//   - the value log after each synced write, before Badger acknowledges it or begins the next one;
//   - each new table, before the manifest names it.
//
// Badger syncs the manifest, directories, and value logs without SyncWrites with os.File.Sync itself.

// systemFullSync returns the function that makes a file durable after a write with O_DSYNC, or nil if the system needs none.
func systemFullSync() func(path string) error {
	if runtime.GOOS == "darwin" {
		return files.Sync
	}
	return nil
}

// logWrittenMessage is logged by Badger's one writing goroutine after each write to the value log.
const logWrittenMessage = "Done"

// syncLog makes the last write to the value log durable. Badger has synced the older files when it left them. After an error the
// write returns, but Database.Write reports the failure instead of its success.
func (g *compactionGate) syncLog() {
	if g.tree.fullSync == nil || !g.syncWrites {
		return
	}
	var path string
	var err error
	if in := g.tree.open.Load(); in != nil {
		path = logPath(g.written.dir, uint64(in.newestLog()))
	} else { // the open has not returned yet
		var logs []string
		if logs, err = valueLogs(g.written.dir); len(logs) > 0 {
			path = logs[len(logs)-1]
		}
	}
	if err == nil {
		err = g.tree.fullSync(path)
	}
	if err != nil {
		err = fmt.Errorf("sync the value log: %w", err)
		g.failed.Store(true)
		g.tree.unsynced.Store(&err)
		g.tree.fail(err)
	}
}

// syncErr returns the error of a failed syncLog. Values that a collection has moved may not be durable then.
func (t *Tree) syncErr() error {
	if err := t.unsynced.Load(); err != nil {
		return *err
	}
	return nil
}

// holdManifest keeps the manifest from changing until the table that a flush is about to write is durable. Badger logs nothing
// between these two steps, so the gate can't simply wait there. After an error the manifest stays locked, as with halt.
func (g *compactionGate) holdManifest() {
	in := g.tree.open.Load()
	if g.tree.fullSync == nil || in == nil { // no memtable fills during an open
		return
	}
	in.manifest.Lock()
	go func() {
		g.halt(g.written.wait())
		in.manifest.Unlock()
	}()
}
