package takeover

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"

	"github.com/settkv/sett/snapshot/restore/etcd"
)

// CheckDatabase returns an error if path is the file member/snap/db of etcd, and the log beside it has later changes of
// keys. etcd acknowledges a write once it is in the log, and saves its database later. Other files pass, as does a
// database whose log is elsewhere or unreadable.
func CheckDatabase(ctx context.Context, path string) error {
	abs, _ := filepath.Abs(path) // an empty one is no database
	if target, err := filepath.EvalSymlinks(abs); err == nil && filepath.Base(filepath.Dir(abs)) != "snap" {
		abs = target
	}
	snap := filepath.Dir(abs)
	logs, _ := walFiles(filepath.Join(filepath.Dir(snap), "wal"))
	if filepath.Base(abs) != "db" || filepath.Base(snap) != "snap" || len(logs) == 0 {
		return nil
	}
	db, err := etcd.Describe(ctx, path)
	if err != nil {
		return err
	}
	t := Takeover{cfg: Config{Logger: slog.New(slog.DiscardHandler)}}
	if w, unread := readWAL(filesFrom(logs, db.ConsistentIndex), db.ConsistentIndex); unread == nil {
		err = t.replay(ctx, path, db, w)
	}
	if err != nil || t.data.Revision <= db.Revision {
		return err
	}
	return fmt.Errorf("%s ends with revision %d, but etcd's log goes on to revision %d, as after a crash: start the "+
		"member and stop it cleanly, or use etcdctl snapshot save; to do without those writes, copy the file elsewhere",
		path, db.Revision, t.data.Revision)
}
