package node

import (
	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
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
	return []kv.Finding{health.RolledOut.Of("", input.Printable(id))}
}
