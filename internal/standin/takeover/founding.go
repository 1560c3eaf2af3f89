package takeover

import (
	"context"
	"fmt"

	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/internal/standin/datadir"
	"github.com/settkv/sett/node"
)

// CheckFounder returns an error if the data directory dir has lost Sett's data, so that its node would found an empty
// cluster without users. Open must have returned no Takeover.
func CheckFounder(dir string) error {
	d, err := datadir.Open(dir)
	if err != nil || d.New || node.HasCluster(dir) || node.Rejoins(dir) {
		return err
	}
	return fmt.Errorf("%s was a data directory of Sett, but its data is gone; member/ holds none of it. Put the whole "+
		"directory back, restore a snapshot, or join running members with --initial-cluster-state=existing. To found "+
		"an empty cluster, empty the directory", dir)
}

// RecordFormation waits until n has a cluster or ctx ends. With a cluster, the data directory dir is no longer new.
func RecordFormation(ctx context.Context, dir string, n *node.Node) error {
	d, err := datadir.Open(dir)
	if err != nil || !d.New {
		return err
	}
	for running := true; running && n.FSM().Info().ClusterID == ""; {
		running = sleep.For(ctx, checkEvery)
	}
	d.New = n.FSM().Info().ClusterID == ""
	return d.Save()
}
