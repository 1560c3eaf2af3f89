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
	// Fenced, if not nil, returns the current value of Data.Fenced.
	Fenced func() bool
}

func (t *Takeover) report() *cluster.EtcdData {
	data := t.Data
	data.Fenced = t.Fenced != nil && t.Fenced()
	return &data
}

// EtcdData returns the reports of the members that respond and have a Takeover in progress.
func (n *Node) EtcdData(ctx context.Context) (all []cluster.EtcdData) {
	all, _ = n.TakeoverProgress(ctx)
	return all
}

// TakeoverProgress is EtcdData, and also reports whether a member responds that has no Takeover in progress.
func (n *Node) TakeoverProgress(ctx context.Context) (all []cluster.EtcdData, serving bool) {
	for _, s := range n.cluster.Statuses(ctx) {
		serving = serving || s.Answered && s.Etcd == nil
		if s.Answered && s.Etcd != nil {
			all = append(all, *s.Etcd)
		}
	}
	return all, serving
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
