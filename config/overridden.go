package config

import (
	"strings"

	"github.com/settkv/sett/kv"
)

// Overridden returns a warning for each cluster setting that was given another value than the one in force. Defaults don't count.
func (l *Loaded) Overridden(inForce kv.ClusterSettings) (warnings []string) {
	cluster := Config{
		HistoryRetention: inForce.HistoryRetention, HistoryRetentionBytes: inForce.HistoryRetentionBytes,
		MaxKeyBytes: inForce.MaxKeyBytes, MaxValueBytes: inForce.MaxValueBytes, MaxRequestBytes: inForce.MaxRequestBytes,
		MaxRevisionKeys: inForce.MaxRevisionKeys, UndoWindow: inForce.UndoWindow, UndoWindowBytes: inForce.UndoWindowBytes,
	}
	for _, s := range table() {
		if !s.cluster || strings.HasPrefix(l.sources[s.name], defaultSource) {
			continue
		}
		if own, used := s.binding.show(&l.Config), s.binding.show(&cluster); own != used {
			warnings = append(warnings, l.conflict(s.name, "is %s, but the cluster uses %s; change that with `sett settings set`", own, used).Error())
		}
	}
	return warnings
}
