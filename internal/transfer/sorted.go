package transfer

import (
	"context"
	"errors"
	"iter"
	"time"

	"github.com/settkv/sett/internal/transfer/format"
	"github.com/settkv/sett/kv"
)

// HeaderOf returns the header of data in a format that has neither revisions nor a time. It is constant, so that a
// cluster recognizes a repeated restore.
func HeaderOf(k format.Kind) kv.BackupHeader {
	return kv.BackupHeader{ClusterID: string(k), Node: string(k), Revision: newRevision, CreatedAt: time.Unix(0, 0)}
}

// ReadSorted implements Source.Read for such a format. entries yields each key once, in order.
func ReadSorted(k format.Kind, entries iter.Seq2[kv.BackupEntry, error], use func(kv.Backup) error) error {
	b := &sorted{header: HeaderOf(k)}
	b.next, b.stop = iter.Pull2(entries)
	defer b.Close()
	err := use(b)
	if b.err != nil && !errors.Is(b.err, context.Canceled) {
		return Unreadable("", b.err)
	}
	return err
}

// sorted implements kv.Backup.
type sorted struct {
	header kv.BackupHeader
	next   func() (kv.BackupEntry, error, bool)
	stop   func()
	entry  kv.BackupEntry
	err    error
}

func (b *sorted) Header() kv.BackupHeader { return b.header }
func (b *sorted) Entry() *kv.BackupEntry  { return &b.entry }
func (b *sorted) Err() error              { return b.err }
func (b *sorted) Close()                  { b.stop() }

func (b *sorted) Next() (more bool) {
	if b.err != nil {
		return false
	}
	b.entry, b.err, more = b.next()
	it := &b.entry.Item
	it.CreateRevision, it.ModRevision = newRevision, newRevision
	it.Version = 1
	return more && b.err == nil
}
