package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/internal/cli/daemon"
	badgerimport "github.com/settkv/sett/internal/transfer/badger"
	"github.com/settkv/sett/internal/transfer/badger/badgerdir"
	"github.com/settkv/sett/internal/transfer/json/dump"
)

const badgerImportHelp = `From Badger, the newest version of each key is put, with its expiry. User metadata N
other than 0 becomes the content type "application/octet-stream; badger-meta=N". A key that the
input marks as deleted or expired is deleted in the cluster, whoever wrote it, and is counted.
Name a full backup and its incremental ones in one command, in any order. Of two commands the
later one wins, even with older data. An incremental backup lacks the effect of DropPrefix and
DropAll, and the deletes that Badger has compacted away before it was made.

Badger's data is checked before anything changes. For that, a pipe, a compressed file or a DIR
is copied to an encrypted file in TMPDIR. A backup that Badger wrote has no checksum and no end
mark, so a changed value or a cut between two frames can't be detected. Keys that can't be kept
are named, and nothing is loaded unless --badger-skip-unfit is given. Those are keys with unmerged
operands, a lost value, an expiry more than 100 years away, or a size above the cluster's limits.
For a DIR, Badger keeps the indexes of all tables in memory; a backup file needs no such memory.`

// badgerImport reads the data of Badger, for sett import and sett restore.
type badgerImport struct {
	conn              *connection
	options           badgerimport.Options
	keyFile, valueDir string
}

func addBadgerFlags(cmd *cobra.Command, conn *connection) *badgerImport {
	b := &badgerImport{conn: conn}
	cmd.Flags().BoolVar(&b.options.SkipUnfit, "badger-skip-unfit", false,
		"leave out the keys of Badger that can't be kept, and name each")
	cmd.Flags().BoolVar(&b.options.KeepEmpty, "badger-keep-empty", false,
		"take empty values of Badger's value log for empty, not for lost; for a ValueThreshold of 0")
	return b
}

func (b *badgerImport) addDirectoryFlags(cmd *cobra.Command) {
	cmd.Flags().Var((*nonEmpty)(&b.keyFile), "badger-key-file",
		"with a DIR: file with its encryption key of 16, 24 or 32 bytes: raw, hex or base64")
	cmd.Flags().Var((*nonEmpty)(&b.valueDir), "badger-value-dir",
		"with a DIR: the directory of its value logs, if that is another one")
}

// read returns the checked data that add has added. The caller must close it. Signals end the process while add runs.
func (b *badgerImport) read(add func(*badgerimport.Source) error) (src *badgerimport.Source, err error) {
	a := b.conn.app
	clearBar := func() error { return nil }
	b.options.Progress = func(step string, total int64) (func(int64), func()) {
		bar := a.bytesBar(step, cmp.Or(total, -1))
		clearBar = bar.Clear
		return func(n int64) { _ = bar.Add64(n) }, func() { _ = bar.Finish() } // errors affect only the display
	}
	b.options.Warn = func(text string) {
		_ = clearBar()
		a.warnOf(text)
	}
	err = b.conn.stream(func(ctx context.Context, cl *client.Client) error {
		daemon.LimitMemory(ctx, slog.New(slog.DiscardHandler)) // Badger holds the indexes of all tables
		src, err = badgerimport.Open(ctx, cl, b.options)
		return err
	})
	if err != nil {
		return nil, err
	}
	err = add(src)
	if err == nil {
		err = b.conn.stream(src.Check)
	}
	if err != nil {
		src.Close()
		return nil, fmt.Errorf("%w; nothing was loaded", err)
	}
	return src, nil
}

// run imports the data that add adds.
func (b *badgerImport) run(add func(*badgerimport.Source) error) error {
	src, err := b.read(add)
	if err != nil {
		return err
	}
	defer src.Close()
	return b.conn.stream(func(ctx context.Context, cl *client.Client) error {
		res, err := src.Load(ctx, cl)
		if err != nil {
			return fmt.Errorf("%w; the import is incomplete, with at least %d keys loaded and %d deleted: "+
				"fix the cause and repeat it", err, res.Applied, res.Deleted)
		}
		line := fmt.Sprintf("loaded %d keys from Badger, up to revision %d", res.Applied, res.Revision)
		if res.Deleted > 0 {
			line += fmt.Sprintf("; deleted %d keys of the cluster that are deleted or expired in Badger", res.Deleted)
		}
		if res.Skipped > 0 {
			line += fmt.Sprintf("; skipped %d keys, which stay as they were in the cluster", res.Skipped)
		}
		return b.conn.printResult(res, res.Applied, line)
	})
}

// runFiles imports several backups as one, so that the newest version of each key counts.
func (b *badgerImport) runFiles(names []string, format dump.Format) error {
	inputs := make([]io.Reader, len(names))
	found := format == dump.Badger
	for i, name := range names {
		in, err := b.conn.app.openFile(name)
		if err != nil {
			return asUsage(err)
		}
		defer in.Close()
		whole, isBadger := badgerimport.Detect(in)
		inputs[i] = whole
		found = found || isBadger && format == dump.Auto // an incremental backup may be empty
	}
	if !found {
		return usagef("only backups of Badger can be imported together; import each other FILE alone")
	}
	return b.run(func(src *badgerimport.Source) error {
		for i, in := range inputs {
			if err := src.Add(in); err != nil {
				return fmt.Errorf("%s: %w", input.Printable(names[i]), err)
			}
		}
		return nil
	})
}

// runDirectory imports the database in the named directory.
func (b *badgerImport) runDirectory(name string) error {
	db, err := b.database(name)
	if err != nil {
		return asUsage(err)
	}
	name = input.Printable(name)
	switch err := db.CheckKind(); {
	case errors.Is(err, badgerdir.ErrNoDatabase):
		return usagef("%s is a directory; name the file in it, or the directory with Badger's MANIFEST", name)
	case err != nil:
		return usagef("%s: %w", name, err)
	}
	return b.run(func(src *badgerimport.Source) error {
		if err := src.AddDatabase(db); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		return nil
	})
}

func (b *badgerImport) database(name string) (db badgerdir.Database, err error) {
	db.Dir, err = input.Path(name)
	if err == nil {
		db.ValueDir, err = input.Path(cmp.Or(b.valueDir, name))
	}
	if err != nil || b.keyFile == "" {
		return db, err
	}
	file, err := input.ReadFile(b.keyFile)
	if err == nil {
		db.Keys, err = badgerdir.ParseKey(file)
	}
	if err != nil {
		return db, fmt.Errorf("--badger-key-file: %w", err)
	}
	return db, nil
}
