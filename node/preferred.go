package node

import (
	"slices"
	"strings"

	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/kv"
)

// leaderFindings reports the preferred leaders that were removed or demoted.
func (n *Node) leaderFindings() []kv.Finding {
	missing := n.fsm.Info().Settings.PreferredLeaderIDs()
	for _, s := range n.consensus.Configuration() {
		record, _ := n.fsm.Record(s.ID)
		missing = slices.DeleteFunc(missing, func(id string) bool { return s.Voter && id == record.ID })
	}
	if len(missing) == 0 {
		return nil
	}
	return []kv.Finding{health.PrefersNonvoters.Of("", strings.Join(missing, ", "))}
}
