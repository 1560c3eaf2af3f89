package feature

import "fmt"

// HowToUpgrade names both ways from a level below Floor to this version.
const HowToUpgrade = "upgrade node by node to 0.3.0 first, without hold-feature-level; " +
	"or stop all nodes, and start them with this version"

// CheckCluster returns an error if a cluster serves below Floor. Level 0 is unknown, and passes.
func CheckCluster(level uint64) error {
	if level == 0 || level >= Floor {
		return nil
	}
	return fmt.Errorf("the cluster has feature level %d, and this version needs level %d: %s", level, Floor, HowToUpgrade)
}
