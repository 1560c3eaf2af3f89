package node

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// highestLevel returns the feature level that a node offers to its leader. A leader of any version raises the cluster's
// level to the lowest offer, and only if all members respond. So one node holds the level, also while it is down. The
// node still applies every level that its version knows.
func highestLevel(cfg *config.Config) uint64 {
	return min(cmp.Or(cfg.HoldFeatureLevel, fsm.Level), fsm.Level)
}

// olderMembersPause is the time between two searches of refuseOlderMembers.
const olderMembersPause = 500 * time.Millisecond

// refuseOlderMembers ends the node if a member runs that the rise to feature.Floor would lock out. The data is
// unchanged then, so the older version starts on it again. It returns once the cluster has that level.
func (n *Node) refuseOlderMembers(ctx context.Context) {
	for n.fsm.Info().Level < feature.Floor {
		for _, s := range n.cluster.Statuses(ctx) {
			if s.IsBelowFloor() {
				n.fatal(fmt.Errorf("the member %s runs %s at feature level %d, and this version needs level %d: %s",
					s.Name, s.Version, s.Level, feature.Floor, feature.HowToUpgrade))
				return
			}
		}
		if !wait.For(ctx, olderMembersPause) {
			return
		}
	}
}

// levelFindings reports the effect of hold-feature-level.
func (n *Node) levelFindings() []kv.Finding {
	held, level := highestLevel(&n.cfg), n.fsm.Info().Level
	switch {
	case level > held:
		return []kv.Finding{health.HoldsPassedLevel.Of(n.cfg.ID, fmt.Sprint(held), fmt.Sprint(level))}
	case held < fsm.Level:
		return []kv.Finding{health.HoldsLevel.Of(n.cfg.ID, fmt.Sprint(held), fmt.Sprint(fsm.Level))}
	}
	return nil
}
