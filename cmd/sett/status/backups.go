package status

import "github.com/settkv/sett/kv"

// Backups returns the leader's state of the scheduled backups. Other nodes know only an earlier check.
func Backups(nodes []Node) kv.BackupState {
	var best Node
	for _, n := range nodes {
		if n.ID != "" && n.Leader == n.ID && n.Term >= best.Term {
			best = n
		}
	}
	return best.Backup
}
