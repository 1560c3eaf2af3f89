package standin

import (
	"context"
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/settkv/sett/cmd/sett/standin/etcdflags"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
)

// flagsName is the file in the data directory with the cluster settings that the flags gave at the last start, as a
// kv.SettingsChange. Without it, no flag counts as changed.
const flagsName = "flags.json"

// settingsOfFlags returns the cluster settings that etcd's flags determine. Those without a flag are nil.
func settingsOfFlags(plan *etcdflags.Plan, c *config.Config) (s kv.SettingsChange) {
	if plan.Settings["history-retention"] != "" {
		s.HistoryRetention = &c.HistoryRetention
	}
	if plan.Settings["max-request-bytes"] != "" {
		s.MaxRequestBytes, s.MaxValueBytes = &c.MaxRequestBytes, &c.MaxValueBytes
	}
	return s
}

// ifChanged returns value if a flag was added, changed or removed, else nil.
func ifChanged[T comparable](before, now *T, value T) *T {
	if before == now || before != nil && now != nil && *before == *now {
		return nil
	}
	return &value
}

// applyChangedFlags gives the cluster the settings whose flags have changed since this member's last start. It retries until ctx
// ends. An unchanged flag changes nothing, so members with different flags don't undo each other or `sett settings set`.
func applyChangedFlags(ctx context.Context, n *node.Node, plan *etcdflags.Plan, c *config.Config, log *slog.Logger) {
	path, now := filepath.Join(c.DataDir, flagsName), settingsOfFlags(plan, c)
	var before kv.SettingsChange
	text, err := os.ReadFile(path)
	known := err == nil && json.Unmarshal(text, &before) == nil
	if !known {
		before = now
	}
	change := kv.SettingsChange{
		HistoryRetention: ifChanged(before.HistoryRetention, now.HistoryRetention, c.HistoryRetention),
		MaxRequestBytes:  ifChanged(before.MaxRequestBytes, now.MaxRequestBytes, c.MaxRequestBytes),
		MaxValueBytes:    ifChanged(before.MaxValueBytes, now.MaxValueBytes, c.MaxValueBytes),
	}
	changed := change != kv.SettingsChange{}
	if changed && !setSettings(ctx, n, change, log) {
		return
	}
	if changed || !known {
		if text, err = json.Marshal(now); err == nil {
			err = files.Replace(path, append(text, '\n'))
		}
		if err != nil {
			log.Warn("could not record the flags; the next start may miss or repeat a change", "error", err)
		}
	}
	if s := n.Replica().Settings(); !changed && now.Apply(s) != s {
		log.Warn("the cluster's settings differ from this member's flags, and hold until a flag changes; see `sett settings`",
			"history_retention", kv.FormatDuration(s.HistoryRetention), "max_request_bytes", s.MaxRequestBytes, "max_value_bytes", s.MaxValueBytes)
	}
}

// setSettings retries a change until it is applied. It returns false if ctx ends first.
func setSettings(ctx context.Context, n *node.Node, change kv.SettingsChange, log *slog.Logger) bool {
	for {
		s, err := setKeepingWindow(ctx, n, change)
		if err == nil {
			log.Info("the changed flags hold for the whole cluster",
				"history_retention", kv.FormatDuration(s.HistoryRetention), "max_request_bytes", s.MaxRequestBytes)
			return true
		}
		if !wait.For(ctx, time.Second) {
			return false
		}
		log.Warn("could not apply the changed flags yet", "error", err)
	}
}

// setKeepingWindow applies a change without shortening the undo window, which outlasts etcd's compaction.
func setKeepingWindow(ctx context.Context, n *node.Node, change kv.SettingsChange) (kv.ClusterSettings, error) {
	own := n.Replica().Own()
	if change.HistoryRetention != nil {
		// A linearizable read brings this node's settings up to date.
		if _, err := own.Pins(ctx, kv.ReadOptions{}, new(request.Trace)); err != nil {
			return kv.ClusterSettings{}, err
		}
		if window := n.Replica().Settings().UndoWindow; window != 0 {
			change.UndoWindow = &window
		}
	}
	return own.SetSettings(ctx, change, new(request.Trace))
}

// compactEvery is etcd's interval in the compaction mode revision. Slow watchers rely on it.
const compactEvery = 5 * time.Minute

// keepRevisions periodically compacts all but the newest keep revisions while this node leads, until ctx ends. 0 keeps all.
func keepRevisions(ctx context.Context, n *node.Node, keep uint64, log *slog.Logger) {
	for keep > 0 && wait.For(ctx, compactEvery) {
		if err := compactAllBut(ctx, n, keep); err != nil && ctx.Err() == nil {
			log.Warn("could not compact the history", "error", err)
		}
	}
}

func compactAllBut(ctx context.Context, n *node.Node, keep uint64) error {
	info := n.FSM().Info()
	if leader, _ := n.Replica().Leader(); leader.ServerID != n.ServerID() || uint64(info.Revision-info.Floor) <= keep {
		return nil
	}
	_, _, err := n.Replica().Own().CompactOnce(ctx, info.Revision-kv.Revision(keep), new(request.Trace))
	return err
}
