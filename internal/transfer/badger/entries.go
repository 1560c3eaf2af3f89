package badger

import (
	"context"
	"errors"
	"fmt"

	"github.com/settkv/sett/internal/transfer"
	"github.com/settkv/sett/internal/transfer/badger/badgerfile"
	"github.com/settkv/sett/internal/transfer/format"
	"github.com/settkv/sett/kv"
)

// Describe implements transfer.Source.
func (s *Source) Describe() transfer.Description {
	return transfer.Description{
		Format: format.Badger, Header: transfer.HeaderOf(format.Badger), Unmarked: s.index.Exports == 0 && !s.database,
		MayLackKeys: !s.database,
	}
}

// Read implements transfer.Source. Unless the keys replace the cluster's, the entries include the deleted ones.
func (s *Source) Read(ctx context.Context, use func(kv.Backup) error) error {
	return transfer.ReadSorted(format.Badger, func(yield func(kv.BackupEntry, error) bool) {
		err := s.walk(ctx, "read", func(m *badgerfile.Merge) error {
			e, kept, err := s.entry(ctx, m)
			if kept && !yield(e, nil) {
				return errStopped
			}
			return err
		})
		if err != nil && !errors.Is(err, errStopped) {
			yield(kv.BackupEntry{}, err)
		}
	}, use)
}

// entry returns the current key of m, unless it is left out.
func (s *Source) entry(ctx context.Context, m *badgerfile.Merge) (e kv.BackupEntry, kept bool, err error) {
	if key := m.Newest.Key; m.Newest.Gone(s.checkedAt) {
		kept = !s.o.Replace && uint64(len(key)) <= s.limits.MaxKeyBytes
		return kv.BackupEntry{Item: kv.Item{Key: string(key)}, Deleted: true}, kept, nil
	}
	item, cause, err := s.item(ctx, s.cluster, m)
	if err == nil && cause != "" && !s.o.SkipUnfit { // the file or the cluster has changed since the check
		err = fmt.Errorf("the key %.200q can't be kept: %s", m.Newest.Key, cause)
	}
	return kv.BackupEntry{Item: item}, err == nil && cause == "", err
}
