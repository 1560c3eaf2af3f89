package takeover

import (
	"context"
	"fmt"

	"github.com/settkv/sett/cmd/sett/standin/datadir"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/node"
)

// CheckData returns an error if the data directory dir has lost Sett's data. Its node would found an empty cluster
// without users, or join one that other members have founded. Open must have returned no Takeover.
func CheckData(dir string) error {
	d, err := datadir.Open(dir)
	if err != nil || d.New || HasCluster(dir) || node.Rejoins(datadir.Data(dir)) {
		return err
	}
	return fmt.Errorf("%s was a data directory of Sett, but its data is gone. Put member/sett back, or restore a "+
		"snapshot. To join members that still have the data, or to found an empty cluster, empty the directory", dir)
}

// RecordFormation waits until n has a cluster or ctx ends. With a cluster, the data directory dir is no longer new.
func RecordFormation(ctx context.Context, dir string, n *node.Node) error {
	d, err := datadir.Open(dir)
	if err != nil || !d.New {
		return err
	}
	for running := true; running && n.FSM().Info().ClusterID == ""; {
		running = wait.For(ctx, checkEvery)
	}
	d.New = n.FSM().Info().ClusterID == ""
	return d.Save()
}
