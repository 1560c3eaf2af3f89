package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/settkv/sett/internal/format"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/snapshot/archive"
	"github.com/settkv/sett/snapshot/restore"
)

// directory returns the path of the only address if that is a directory, and otherwise "".
func (o *opener) directory() string {
	if len(o.Addresses) != 1 || o.Addresses[0] == input.Stdin {
		return ""
	}
	if info := input.Stat(o.Addresses[0]); info == nil || !info.IsDir() {
		return ""
	}
	path, _ := input.Path(o.Addresses[0]) // Stat has checked it
	return path
}

// findMoment returns nil unless the address is a backup target. It says what it has found there.
func (o *opener) findMoment(ctx context.Context) (c *Chain, err error) {
	m := o.Moment
	m.Into, m.Rescue = o.Client, o.Options.Setup == restore.WithSetup && o.Client != nil
	if len(o.Addresses) == 1 && o.Format == format.Unknown {
		c, err = o.awaitMoment(ctx, m)
	}
	switch {
	case errors.Is(err, archive.ErrFuture):
		return nil, restore.Usage("--at " + err.Error())
	case err == nil && c == nil && o.Moment != Moment{}:
		return nil, restore.Usage("--at, --revision and --from-cluster need one TARGET, but " +
			input.Printable(cmp.Or(cmp.Or(o.Addresses...), "etcd")) + " is no directory or bucket with scheduled backups")
	case c == nil:
		return nil, err
	}
	p := c.Plan
	o.Report.Note(fmt.Sprintf("%s is revision %d: %s and %d files of changes",
		p.ShownEnd().Time.Local().Format(archive.TimeFormat), p.End.Revision, input.Printable(p.Full.Name()), p.Journals()))
	if p.End.Time.Before(p.At) {
		o.Report.Note("the target has no later change up to the time of --at")
	}
	c.Report = o.Report
	return c, nil
}

// pendingPause is the pause between two listings of a target whose next file is awaited.
const pendingPause = 2 * time.Second

// awaitMoment is FindMoment, but waits for a standby's next file if only that can tell the data of the moment.
func (o *opener) awaitMoment(ctx context.Context, m Moment) (*Chain, error) {
	for first := true; ; first = false {
		began := time.Now()
		c, err := FindMoment(ctx, o.Addresses[0], m, o.Secret)
		pending, ok := errors.AsType[*archive.PendingError](err)
		if !ok || began.After(pending.Due) {
			return c, err
		}
		if first {
			o.Report.Note("waiting for the standby's next file, which shows whether it had all changes by then; " +
				"it is due by " + pending.Due.Local().Format(time.TimeOnly))
		}
		if !wait.For(ctx, pendingPause) {
			return nil, ctx.Err()
		}
	}
}

// openDirectory opens the newest file of sett snapshot rolling, or a database of Badger.
func (o *opener) openDirectory(ctx context.Context, dir string) (restore.Source, error) {
	name := input.Printable(o.Addresses[0])
	db, err := o.database(dir)
	if err != nil {
		return nil, restore.Usage(err.Error())
	}
	switch err := db.CheckKind(); {
	case errors.Is(err, ErrNoDatabase), o.Format == format.Sett, o.Format == format.JSON:
		return o.openRolled(ctx, dir)
	case err != nil:
		return nil, o.wrongAddress(name + ": " + err.Error())
	}
	return o.openBadger(ctx, func(src *badgerSource) error {
		if err := src.AddDatabase(db); err != nil {
			return restore.Unreadable(name, err)
		}
		return nil
	})
}

func (o *opener) openRolled(ctx context.Context, dir string) (restore.Source, error) {
	newest, err := NewestRolled(ctx, dir, o.Secret)
	if err != nil {
		return nil, err
	}
	if newest != nil {
		file := filepath.Join(dir, newest.Name)
		o.Report.Note("the newest backup is " + input.Printable(file))
		o.Addresses, o.newest = []string{file}, restore.Newest{File: file, ClusterID: newest.ClusterID}
	}
	return o.openFiles(ctx) // it rejects a directory
}

func (o *opener) database(dir string) (db badgerDatabase, err error) {
	db.Dir = dir
	db.ValueDir, err = input.Path(cmp.Or(o.Badger.ValueDir, dir))
	if err != nil || o.Badger.KeyFile == "" {
		return db, err
	}
	file, err := input.ReadFile(o.Badger.KeyFile)
	if err == nil {
		db.Keys, err = parseBadgerKey(file)
	}
	if err != nil {
		return db, fmt.Errorf("--badger-key-file: %w", err)
	}
	return db, nil
}
