package maintenance

import (
	"log/slog"

	"github.com/settkv/sett/kv"
)

// LogSettings logs which cluster settings have changed since the last call. Only the leader calls it. Operators rely on the
// name of the event and of the settings.
func (j *Jobs) LogSettings() {
	j.mu.Lock()
	defer j.mu.Unlock()
	old, now := j.logged, j.store.Settings()
	if old == now {
		return
	}
	j.logged = now
	attrs := []any{"event", "settings-changed"}
	for _, s := range []struct {
		name     string
		from, to any
	}{
		{"history_retention", kv.FormatDuration(old.HistoryRetention), kv.FormatDuration(now.HistoryRetention)},
		{"history_retention_bytes", old.HistoryRetentionBytes, now.HistoryRetentionBytes},
		{"max_key_bytes", old.MaxKeyBytes, now.MaxKeyBytes},
		{"max_value_bytes", old.MaxValueBytes, now.MaxValueBytes},
		{"max_request_bytes", old.MaxRequestBytes, now.MaxRequestBytes},
		{"max_revision_keys", old.RevisionKeys(), now.RevisionKeys()},
	} {
		if s.from != s.to {
			attrs = append(attrs, slog.Group(s.name, "from", s.from, "to", s.to))
		}
	}
	j.cfg.Logger.Info("the cluster settings have changed", attrs...)
}
