package restore

import (
	"context"
	"errors"
	"iter"
	"time"

	"github.com/settkv/sett/internal/format"
	"github.com/settkv/sett/kv"
)

// HeaderOf returns the header of data in a format that has neither revisions nor a time. It is constant, so that a
// cluster recognizes a repeated restore.
func HeaderOf(k format.Kind) kv.BackupHeader {
	return kv.BackupHeader{ClusterID: string(k), Node: string(k), Revision: newRevision, CreatedAt: time.Unix(0, 0)}
}

// errStopped ends a walk whose consumer wants no more values.
var errStopped = errors.New("the caller has ended the iteration")

// Sequence yields the values that walk visits, and then its error, if any. walk must end with the first error of visit.
func Sequence[T any](walk func(visit func(T) error) error) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		err := walk(func(v T) error {
			if !yield(v, nil) {
				return errStopped
			}
			return nil
		})
		if err != nil && !errors.Is(err, errStopped) {
			yield(*new(T), err)
		}
	}
}

// ReadSorted implements Source.Read for a format without revisions. walk visits each key once, in order.
func ReadSorted(k format.Kind, walk func(visit func(kv.BackupEntry) error) error, use func(kv.Backup) error) error {
	b := &sorted{header: HeaderOf(k)}
	b.next, b.stop = iter.Pull2(Sequence(walk))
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
