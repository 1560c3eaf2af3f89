package status

import (
	"fmt"

	"github.com/settkv/sett/kv"
)

// Margin returns the margin of the cluster, or nil if it is not known to have a quorum.
func (s View) Margin() *kv.Margin {
	h := s.Best.Health
	if h == nil || !h.Quorum {
		return nil
	}
	return h.Margin
}

// Tolerance returns a clause that says how many more voters may fail.
func Tolerance(m kv.Margin) string {
	count := fmt.Sprintf("%d more voters", m.MayFail)
	switch {
	case m.Voters == 1:
		return "no voter may fail, because there is only one"
	case m.MayFail == 0:
		count = "no more voters"
	case m.MayFail == 1:
		count = "1 more voter"
	}
	but := ""
	if len(m.Cuts) > 0 {
		but = ", but not all reach each other in time"
	}
	return fmt.Sprintf("%s may fail (%d of %d voters are ready%s)", count, m.Ready, m.Voters, but)
}
