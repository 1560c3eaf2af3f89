package node

import (
	"context"
	"errors"

	"github.com/settkv/sett/cluster"
)

// Takeover describes a node whose new cluster continues one of etcd. The caller of Open brings the data into the cluster.
type Takeover struct {
	// Data is what the node reports to the others about etcd's files.
	Data cluster.EtcdData
	// Snapshot is the revision of the files if they are a restored snapshot on which etcd has not run, and otherwise 0.
	Snapshot uint64
	// Detail returns why clients must wait, or "" once they may be served.
	Detail func() string
}

// EtcdData returns the reports of the members that respond and have a Takeover in progress.
func (n *Node) EtcdData(ctx context.Context) (all []cluster.EtcdData) {
	for _, s := range n.cluster.Statuses(ctx) {
		if s.Answered && s.Etcd != nil {
			all = append(all, *s.Etcd)
		}
	}
	return all
}

func (n *Node) takeoverDetail() string {
	if n.opts.Takeover == nil {
		return ""
	}
	return n.opts.Takeover.Detail()
}

// SetAside moves the data of a stopped node into a directory lost-TIME within its data directory dir. The node then starts
// as a new one with the id name. SetAside can be repeated after a crash.
func SetAside(dir, name string) error {
	f, err := openDataDirWith(dir, Options{SharedDataDir: true})
	if err != nil {
		return err
	}
	_, err = f.reseed(name, "")
	return errors.Join(err, f.releaseLostWrites(), f.removeMarker(verifyName), f.close())
}
