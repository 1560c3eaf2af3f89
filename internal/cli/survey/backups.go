package survey

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/settkv/sett/internal/base/feature"
	"github.com/settkv/sett/kv"
)

// Backups returns the state of the scheduled backups, and the warnings of all nodes. The state is the leader's if that
// has one, and otherwise that of the node that has applied the most. h may be nil.
func Backups(nodes []Node, h *kv.ClusterHealth) (state kv.BackupState, warnings []string) {
	var best Node
	for _, n := range nodes {
		if n.Backup.Scheduled && (n.leads() && n.Term >= best.Term || !best.leads() && n.AppliedIndex >= best.AppliedIndex) {
			best = n
		}
	}
	reports := cmp.Or(h, new(kv.ClusterHealth)).Nodes
	scheduled := slices.ContainsFunc(reports, func(r kv.NodeReport) bool { return r.Backups != nil })
	for _, r := range reports {
		switch {
		case r.Status == nil:
		case r.Backups != nil && r.Backups.Failing:
			warnings = append(warnings, fmt.Sprintf("%s has saved no changes at the backup target since %s; %s",
				r.ID, cmp.Or(r.Backups.SavedAt, "its start"), cmp.Or(r.Status.Backup.Warning, "its log says why")))
		case r.Status.Backup.Warning != "":
			warnings = append(warnings, r.ID+": "+r.Status.Backup.Warning)
		case r.Backups == nil && scheduled && r.Status.Leader == r.ID: // below feature level 4 it can't know
			warnings = append(warnings, r.ID+" leads and reports no backup target, so no changes are saved")
		}
	}
	if len(warnings) == 0 && best.Backup.Warning != "" { // no node has collected its report
		warnings = append(warnings, best.ID+": "+best.Backup.Warning)
	}
	return best.Backup, warnings
}

func (n Node) leads() bool { return n.ID != "" && n.Leader == n.ID }

// LeadsWithoutChecks reports whether n leads during an upgrade, and says nothing about the backup target.
func (n Node) LeadsWithoutChecks() bool {
	return n.leads() && n.FeatureLevel < feature.BackupRecord && !n.Backup.Scheduled
}
