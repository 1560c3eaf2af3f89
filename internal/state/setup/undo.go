package setup

import (
	"cmp"

	"github.com/settkv/sett/internal/storage/manifest"
	"github.com/settkv/sett/kv"
)

// KeepHistory returns s with settings that keep at least as much history as own, so that a restore can be undone.
func KeepHistory(s manifest.Setup, own kv.ClusterSettings) *manifest.Setup {
	to := &s.Settings
	to.UndoWindow = max(to.UndoWindow, own.UndoWindow)
	to.HistoryRetention = max(to.HistoryRetention, own.HistoryRetention)
	to.UndoWindowBytes = larger(to.UndoWindowBytes, own.UndoWindowBytes, kv.DefaultUndoWindowBytes)
	to.HistoryRetentionBytes = larger(to.HistoryRetentionBytes, own.HistoryRetentionBytes, kv.HistoryBytesBound)
	return &s
}

// larger returns the larger of two limits, for which 0 stands for unset.
func larger(a, b, unset uint64) uint64 {
	if cmp.Or(a, unset) < cmp.Or(b, unset) {
		return b
	}
	return a
}

// Obstacles names the limits of s that are below own, and the directories of its quotas. They can reject keys that an
// undo brings back.
func Obstacles(s *manifest.Setup, own kv.ClusterSettings) (names []string) {
	if s.Settings.MaxKeyBytes < own.MaxKeyBytes {
		names = append(names, "max-key-bytes")
	}
	if s.Settings.MaxValueBytes < own.MaxValueBytes {
		names = append(names, "max-value-bytes")
	}
	if s.Settings.MaxRequestBytes < own.MaxRequestBytes {
		names = append(names, "max-request-bytes")
	}
	for _, q := range s.Quotas {
		names = append(names, cmp.Or(string(q.Directory), "the quota of all keys"))
	}
	return names
}
