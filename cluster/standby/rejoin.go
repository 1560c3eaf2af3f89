package standby

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/settkv/sett/fsm/role"
)

// checkRevoked returns an error if a copy of setup would bring back tokens that this old site has revoked. No import
// merges a revocation, so the operator must repeat it.
func (f *Follower) checkRevoked(setup role.Setup) error {
	const maxNames = 20
	var names []string
	for _, c := range setup.Access {
		if t := c.SetToken; t != nil && f.store.HasRevoked(*t) {
			names = append(names, strconv.Quote(t.Name))
		}
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	if len(names) > maxNames {
		names = append(names[:maxNames], fmt.Sprintf("and %d more", len(names)-maxNames))
	}
	return refuse("nothing was discarded: this site has revoked or rotated tokens that are still valid at the source: "+
		"%s; revoke or rotate them there, and repeat the command", strings.Join(names, ", "))
}
