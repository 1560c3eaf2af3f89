package node

import (
	"cmp"
	"fmt"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/internal/base/finding"
	"github.com/settkv/sett/kv"
)

// highestLevel returns the feature level that a node offers to its leader. A leader of any version raises the cluster's
// level to the lowest offer, and only if all members respond. So one node holds the level, also while it is down. The
// node still applies every level that its version knows.
func highestLevel(cfg *config.Config) uint64 {
	return min(cmp.Or(cfg.HoldFeatureLevel, fsm.Level), fsm.Level)
}

// levelFindings reports the effect of hold-feature-level.
func (n *Node) levelFindings() []kv.Finding {
	held, level := highestLevel(&n.cfg), n.fsm.Info().Level
	switch {
	case level > held:
		return []kv.Finding{finding.New(finding.LevelPassed, n.cfg.ID,
			fmt.Sprintf("hold-feature-level is %d, but the cluster is at level %d, so the older version can't be put back",
				held, level),
			"remove the setting; the only way back is to restore a backup into a new cluster of the older version")}
	case held < fsm.Level:
		return []kv.Finding{finding.New(finding.LevelHeld, n.cfg.ID,
			fmt.Sprintf("%s has hold-feature-level %d, so the features of level %d are off", n.cfg.ID, held, fsm.Level),
			"to end the trial of this version, remove the setting and restart each node; there is no way back then")}
	}
	return nil
}
