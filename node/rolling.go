package node

import (
	"github.com/settkv/sett/internal/base/finding"
	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/kv"
)

// rollingFindings names the node that a rolling restore has removed. The remaining members would look complete.
func (n *Node) rollingFindings() []kv.Finding {
	r := n.fsm.Restores().Rolling
	if r == nil || r.Step == kv.RollingUntouched || len(r.Left) == 0 {
		return nil
	}
	id := r.Left[0].ID
	for _, s := range n.consensus.Configuration() {
		if record, _ := n.fsm.Record(s.ID); record.ID == id {
			return nil
		}
	}
	return []kv.Finding{finding.New(finding.RollingOut, "",
		"a rolling restore has removed "+input.Printable(id)+", which is not back",
		"if it has stopped, run sett snapshot rolling-restore --continue")}
}
