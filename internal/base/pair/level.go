package pair

import (
	"slices"

	"github.com/settkv/sett/internal/base/feature"
	"github.com/settkv/sett/kv"
)

// BackupAtLevel returns b with the entries of EntryAtLevel.
func BackupAtLevel(b kv.Backup, level uint64) kv.Backup {
	if level >= feature.PutVersions {
		return b
	}
	return leveledBackup{b, level}
}

type leveledBackup struct {
	kv.Backup
	level uint64
}

func (b leveledBackup) Entry() *kv.BackupEntry { return EntryAtLevel(b.Backup.Entry(), b.level) }

// EntryAtLevel returns e, or a copy without the attributes that a reader or a cluster of a feature level would reject.
func EntryAtLevel(e *kv.BackupEntry, level uint64) *kv.BackupEntry {
	if level >= feature.PutVersions || e.Item.PutVersion == 0 {
		return e
	}
	older := *e
	older.Item.PutVersion = 0
	return &older
}

// RevisionAtLevel returns r with the changes of EntryAtLevel.
func RevisionAtLevel(r Revision, level uint64) Revision {
	if level < feature.PutVersions {
		r.Changes = slices.Clone(r.Changes)
		for i := range r.Changes {
			r.Changes[i] = *EntryAtLevel(&r.Changes[i], level)
		}
	}
	return r
}
