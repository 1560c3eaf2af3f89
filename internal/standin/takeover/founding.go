package takeover

import (
	"context"
	"fmt"

	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/internal/standin/datadir"
	"github.com/settkv/sett/node"
)

// CheckData returns an error if the data directory dir has lost Sett's data. Its node would found an empty cluster
// without users, or join one that other members have founded. Open must have returned no Takeover.
func CheckData(dir string) error {
	d, err := datadir.Open(dir)
	if err != nil || d.New || node.HasCluster(dir) || node.Rejoins(dir) {
		return err
	}
	return fmt.Errorf("%s was a data directory of Sett, but its data is gone; member/ holds none of it. Put the whole "+
		"directory back, or restore a snapshot. To join members that still have the data, or to found an empty "+
		"cluster, empty the directory", dir)
}

// StartEmpty moves the data of the stopped member name aside, and makes its data directory dir a new one.
func StartEmpty(dir, name string) error {
	d, err := datadir.Open(dir)
	if err != nil {
		return err
	}
	d.New = true // if a crash leaves the data in place, Open takes this back
	if err := d.Save(); err != nil {
		return err
	}
	return node.SetAside(dir, name)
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
