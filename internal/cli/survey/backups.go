package survey

import (
	"github.com/settkv/sett/internal/base/feature"
	"github.com/settkv/sett/kv"
)

// Backups returns the state of the scheduled backups. It is the leader's if that has one, and otherwise that of the
// node that has applied the most.
func Backups(nodes []Node) kv.BackupState {
	var best Node
	for _, n := range nodes {
		if n.Backup.Scheduled && (n.leads() && n.Term >= best.Term || !best.leads() && n.AppliedIndex >= best.AppliedIndex) {
			best = n
		}
	}
	return best.Backup
}

func (n Node) leads() bool { return n.ID != "" && n.Leader == n.ID }

// LeadsWithoutChecks reports whether n leads during an upgrade, and says nothing about the backup target.
func (n Node) LeadsWithoutChecks() bool {
	return n.leads() && n.FeatureLevel < feature.BackupRecord && !n.Backup.Scheduled
}
