package format1

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	badger "github.com/dgraph-io/badger/v2"

	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/internal/storage/recovery"
	"github.com/settkv/sett/internal/storage/table"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot"
)

// version is the first byte of an entry, a record, the head of a revision, and the state in a label.
const version = 1

// Dir is an open data directory. It implements kv.Backup: it iterates over all keys at the newest revision, in their
// order, and holds one value in memory. The header's CreatedAt is the cluster time.
type Dir struct {
	// ClusterName and Settings are zero if the cluster never had a leader.
	ClusterName string
	Settings    kv.ClusterSettings
	// Unapplied is the number of puts and deletes that are in the log but not in the data. The node can't know whether they
	// were committed. Other kinds of write are not counted, because they may have been applied without changing a key.
	Unapplied int

	*records
	clock uint64 // cluster time in milliseconds
}

// Open opens the data directory dir read-only and verifies the checksums of all its tables. The node must have stopped
// cleanly, and the caller must hold the directory's lock.
func Open(ctx context.Context, dir string, log *slog.Logger) (*Dir, error) {
	label, _, err := snapshot.PeekLabel(filepath.Join(dir, "state"))
	if err != nil {
		return nil, err
	}
	d := &Dir{}
	if d.records, err = openData(ctx, dir, log); err != nil {
		return nil, err
	}
	var opt badger.Options
	// Format 1 has the label's revision where format 2 has Applied.
	if uint64(d.head.revision) < label.Applied {
		err = corrupt("the data ends at revision %d, but the newest snapshot has revision %d", d.head.revision, label.Applied)
	}
	if err == nil {
		opt, err = verifyTables(ctx, filepath.Join(dir, "raft", "log"), log)
	}
	if err == nil {
		err = d.replay(opt, label)
	}
	if err != nil {
		d.Close()
		return nil, err
	}
	return d, nil
}

// HasData reports whether the data directory dir has no snapshot, and a data store of format 1 with at least one revision. It
// is false if that store is in use, is corrupt, or was not closed cleanly.
//
// It also recognises a directory in which a version without a format check has run. Such a version left the data as it
// was, and appended entries to the log that it never applied.
func HasData(dir string) bool {
	if _, labelled, err := snapshot.PeekLabel(filepath.Join(dir, "state")); labelled || err != nil {
		return false
	}
	r, err := openData(context.Background(), dir, slog.New(slog.DiscardHandler))
	if err != nil {
		return false
	}
	defer r.Close()
	return r.head.revision > 0
}

// openData opens the data store of the data directory dir. The caller has verified the file CURRENT with snapshot.PeekLabel.
func openData(ctx context.Context, dir string, log *slog.Logger) (*records, error) {
	path := filepath.Join(dir, "state", "CURRENT")
	current, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	fields := strings.Fields(string(current)) // magic, version, generation, checksum
	if len(fields) != 4 {
		return nil, corrupt("%s does not name a generation", path)
	}
	opt, err := verifyTables(ctx, filepath.Join(dir, "state", fields[2], "db"), log)
	if err != nil {
		return nil, err
	}
	return openRecords(opt)
}

// Header implements kv.Backup.
func (d *Dir) Header() kv.BackupHeader {
	return kv.BackupHeader{CreatedAt: time.UnixMilli(int64(d.clock)).UTC(), Revision: d.head.revision, Keys: d.head.keys}
}

// verifyTables verifies all tables of the database in dir, and returns the options that open it read-only. Badger itself
// would skip a corrupt block without an error.
func verifyTables(ctx context.Context, dir string, log *slog.Logger) (badger.Options, error) {
	const memTableBytes, stepBytes = 8 << 20, 8 << 20
	opt, err := recovery.ReadOnly(dbdir.BaseOptions(dir, memTableBytes, dbdir.Logger(log, "format-1")), nil)
	if err == nil {
		err = dbdir.CheckTables(dir, dbdir.WasCleanClose(dir))
	}
	tables := table.NewScrub(opt)
	for read := 1; err == nil && read > 0; err = errors.Join(err, ctx.Err()) {
		read, err = tables.Next(stepBytes)
	}
	return opt, err
}

func corrupt(format string, args ...any) error {
	return kv.Errorf(kv.CodeCorruption, "the data is corrupt: %s", fmt.Sprintf(format, args...))
}
