package node

import (
	"slices"
	"strings"

	"github.com/settkv/sett/internal/base/finding"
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
	return []kv.Finding{finding.New(finding.PreferredLeaderMissing, "",
		"preferred-leaders names nodes that are not voters: "+strings.Join(missing, ", "),
		"add or promote them, or run sett settings set preferred-leaders with other ids")}
}
