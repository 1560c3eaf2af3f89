package health

import (
	"github.com/settkv/sett/kv"
)

// OfReport returns a member's own findings.
func OfReport(r kv.NodeReport) []kv.Finding {
	if r.Status == nil || r.Status.Findings == nil {
		return nil
	}
	return *r.Status.Findings
}
