package badger

import (
	"context"
	"io"
	"iter"
	"time"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
)

// Origin stands for the cluster's id in the backups of WriteBackup.
const Origin = "Badger"

// WriteBackup writes the live keys as a full backup of Sett, with the same bytes at every call.
// It needs Options.Replace.
func (s *Source) WriteBackup(ctx context.Context, w io.Writer) error {
	b := &liveKeys{header: kv.BackupHeader{
		ClusterID: Origin, Node: Origin, Revision: 1, CreatedAt: time.Unix(int64(s.checkedAt), 0),
	}}
	b.next, b.stop = iter.Pull2(s.puts(ctx, nil, "", new(uint64)))
	defer b.Close()
	_, err := backup.Write(w, b)
	return err
}

// liveKeys implements kv.Backup.
type liveKeys struct {
	header kv.BackupHeader
	next   func() (client.Change, error, bool)
	stop   func()
	entry  kv.BackupEntry
	err    error
}

func (b *liveKeys) Header() kv.BackupHeader { return b.header }
func (b *liveKeys) Entry() *kv.BackupEntry  { return &b.entry }
func (b *liveKeys) Err() error              { return b.err }
func (b *liveKeys) Close()                  { b.stop() }

func (b *liveKeys) Next() bool {
	put, err, more := b.next()
	put.Item.CreateRevision, put.Item.ModRevision, put.Item.Version = b.header.Revision, b.header.Revision, 1
	b.entry.Item, b.err = put.Item, err
	return more && err == nil
}
