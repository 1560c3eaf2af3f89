package finding

import (
	"cmp"

	"github.com/settkv/sett/kv"
)

// OfReport returns a member's own findings. For 0.2.0 and older it derives them from the warnings in the status.
func OfReport(r kv.NodeReport) (list []kv.Finding) {
	s := r.Status
	switch {
	case s == nil:
		return nil
	case s.Findings != nil:
		return *s.Findings
	case r.Backups != nil && r.Backups.Failing:
		failure := cmp.Or(s.Backup.Warning, "its log says why")
		list = OfBackups(Backups{ID: r.ID, Failure: failure, SavedAt: r.Backups.SavedAt})
	case s.Backup.Warning != "":
		list = append(list, New(BackupAtRisk, r.ID, r.ID+": "+s.Backup.Warning, "see docs/reference/backup-target.md"))
	}
	if s.Disk.Full {
		list = append(list, FullDisk(r.ID))
	}
	return append(list, OfStandby(s.Standby)...)
}

// OfStandby returns the finding for the warning of a standby, if it has one.
func OfStandby(s kv.StandbyState) []kv.Finding {
	code := StandbyAtRisk
	switch {
	case s.Warning == "":
		return nil
	case s.Phase == kv.StandbyNone:
		code = OldSource
	case s.Phase == kv.StandbyFenced:
		code = Fenced
	}
	return []kv.Finding{New(code, "", s.Warning, "see docs/reference/standby.md")}
}
