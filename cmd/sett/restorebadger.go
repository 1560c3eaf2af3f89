package main

import (
	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/cli/backups"
	badgerimport "github.com/settkv/sett/internal/transfer/badger"
	"github.com/settkv/sett/kv"
)

const badgerRestoreHelp = `The files may also be backups of Badger, which are read and checked as by sett import. Always
name the full one too: Badger does not mark an incremental backup, so alone it would replace
all data. A key that --badger-skip-unfit leaves out counts as absent from the backup.`

// convert turns a chain of Badger's backups into a backup of Sett, and leaves any other chain as it is. Call release at
// the end of the command, also after an error.
func (b *badgerImport) convert(chain *backups.Chain, prefix string, o client.RestoreOptions) (release func(), _ error) {
	ctx := b.conn.cmd.Context()
	closeFiles := func() {}
	if !chain.Detect(ctx, badgerimport.Detect) {
		return closeFiles, nil
	}
	if o.KeepRevisions {
		return closeFiles, usagef("a backup of Badger has no revisions to keep; leave out --keep-revisions")
	}
	b.options.Replace, b.options.Keys = true, kv.PrefixRange(prefix)
	src, err := b.read(func(src *badgerimport.Source) (err error) {
		closeFiles, err = chain.Convert(ctx, src.Add, src.WriteBackup)
		return err
	})
	if err != nil {
		return closeFiles, err
	}
	return func() {
		src.Close()
		closeFiles()
	}, nil
}
