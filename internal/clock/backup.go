package clock

import (
	"slices"
	"time"

	"github.com/settkv/sett/kv"
)

// SkewAt returns the skew that was in force at the time of day t. now is the cluster time. Of several readings it takes
// the smallest skew, with which a key expires last.
func (cs Corrections) SkewAt(t, now time.Time) time.Duration {
	var skews []time.Duration
	for i, p := range cs.periods() {
		// The clock of the node that noted t may be a little ahead of now.
		if at := t.UnixMilli() - p.offset; p.first <= at && at <= min(p.last, now.Add(minSkew).UnixMilli()) {
			skews = append(skews, cs[:i].Skew())
		}
	}
	if skews == nil {
		return cs.Skew()
	}
	return slices.Min(skews)
}

// ShiftExpiry returns b with d added to its expiry times.
func ShiftExpiry(b kv.Backup, d time.Duration) kv.Backup {
	if d == 0 {
		return b
	}
	return shiftedBackup{b, d}
}

type shiftedBackup struct {
	kv.Backup
	by time.Duration
}

func (b shiftedBackup) Entry() *kv.BackupEntry {
	e := *b.Backup.Entry()
	e.Item.ExpiresAt = Shift(e.Item.ExpiresAt, b.by)
	return &e
}
