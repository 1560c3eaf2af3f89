package fsm

import (
	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/kv"
)

// metaBackups names the metadata with the BackupRecord. It needs the fourth feature level.
const metaBackups = "backups"

type (
	// BackupRecord is the cluster's record of its scheduled backups, for this module.
	BackupRecord = command.Backups
	// CheckedChain is a part of a BackupRecord.
	CheckedChain = command.CheckedChain
)

// BackupRecord returns the record. kept is false if the feature level has none.
func (rd *Reader) BackupRecord() (r BackupRecord, kept bool) {
	p := rd.pub.Load()
	return p.backups, p.Level >= feature.BackupRecord
}

// EncodeBackupRecord encodes a command that replaces the record by r, if it still has r's version.
func EncodeBackupRecord(r BackupRecord) []byte {
	r.Version++
	return command.OfJSON(command.KindBackups, r)
}

func (b *batch) recordBackups(r BackupRecord) Result {
	m := b.f.metadata
	if r.Version != m.backups.Version+1 {
		return Result{Err: kv.NotApplied(kv.CodeConflict, "the record of the backups has changed; read it again")}
	}
	m.backups = r
	b.set(metaBackups, codec.EncodeJSON(r))
	return Result{}
}
