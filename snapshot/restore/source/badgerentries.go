package source

import (
	"context"
	"fmt"

	"github.com/settkv/sett/internal/badgerfile"
	"github.com/settkv/sett/internal/format"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/restore"
)

// Describe implements restore.Source.
func (s *badgerSource) Describe() restore.Description {
	d := restore.Description{Format: format.Badger, Header: restore.HeaderOf(format.Badger), HasJobs: s.hasJobs}
	d.Header.RequiresTokens = s.index.RequiresTokens
	switch {
	case s.database:
	case s.index.Exports > 0:
		d.MayLack = "an export for Badger does not say whether it has only a prefix"
	default:
		d.Unmarked, d.MayLack = true, "a backup of Badger does not say whether it is incremental or truncated"
	}
	if d.Unmarked && s.bytes == 0 {
		d.Doubts.Object("the input has no keys; the database had none to save, or the command that wrote it failed")
	}
	return d
}

// Read implements restore.Source. Unless the keys replace the cluster's, the entries include the deleted ones.
func (s *badgerSource) Read(ctx context.Context, use func(kv.Backup) error) error {
	return restore.ReadSorted(format.Badger, func(visit func(kv.BackupEntry) error) error {
		return s.walk(ctx, "read", func(m *badgerfile.Merge) error {
			e, kept, err := s.entry(ctx, m)
			if !kept {
				return err
			}
			return visit(e)
		})
	}, use)
}

// entry returns the current key of m, unless it is left out.
func (s *badgerSource) entry(ctx context.Context, m *badgerfile.Merge) (e kv.BackupEntry, kept bool, err error) {
	if key := m.Newest.Key; m.Newest.Gone(s.checkedAt) {
		kept = !s.replace && uint64(len(key)) <= s.limits.MaxKeyBytes
		return kv.BackupEntry{Item: kv.Item{Key: string(key)}, Deleted: true}, kept, nil
	}
	item, cause, err := s.item(ctx, m)
	if err == nil && cause != "" && !s.o.Badger.SkipUnfit { // the file or the cluster has changed since the check
		err = fmt.Errorf("the key %.200q can't be kept: %s", m.Newest.Key, cause)
	}
	return kv.BackupEntry{Item: item}, err == nil && cause == "", err
}
