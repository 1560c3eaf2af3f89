package setup

import (
	"cmp"

	"github.com/settkv/sett/kv"
)

// KeepHistory returns to with at least as much history as own keeps, so that a restore can be undone.
func KeepHistory(to, own kv.ClusterSettings) kv.ClusterSettings {
	to.UndoWindow = max(to.UndoWindow, own.UndoWindow)
	to.HistoryRetention = max(to.HistoryRetention, own.HistoryRetention)
	to.UndoWindowBytes = larger(to.UndoWindowBytes, own.UndoWindowBytes, kv.DefaultUndoWindowBytes)
	to.HistoryRetentionBytes = larger(to.HistoryRetentionBytes, own.HistoryRetentionBytes, kv.HistoryBytesBound)
	return to
}

// larger returns the larger of two limits, for which 0 stands for unset.
func larger(a, b, unset uint64) uint64 {
	if cmp.Or(a, unset) < cmp.Or(b, unset) {
		return b
	}
	return a
}

// Obstacles names the limits of s that are below own, and the directories of the quotas. They can reject keys that an
// undo brings back.
func Obstacles(s kv.ClusterSettings, quotas []kv.DirectoryQuota, own kv.ClusterSettings) (names []string) {
	if s.MaxKeyBytes < own.MaxKeyBytes {
		names = append(names, "max-key-bytes")
	}
	if s.MaxValueBytes < own.MaxValueBytes {
		names = append(names, "max-value-bytes")
	}
	if s.MaxRequestBytes < own.MaxRequestBytes {
		names = append(names, "max-request-bytes")
	}
	for _, q := range quotas {
		names = append(names, cmp.Or(q.Directory, "the quota of all keys"))
	}
	return names
}
