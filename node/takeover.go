package node

import (
	"context"
	"errors"
	"time"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/internal/front/gate"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/replica"
)

// Takeover describes a node whose new cluster continues one of etcd. The caller of Open brings the data into the cluster.
type Takeover struct {
	// Data is what the node reports to the others about etcd's files.
	Data cluster.EtcdData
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

// login returns a login for the gate. It rejects every caller during a takeover, because keys and users are missing then.
func (n *Node) login(session func(context.Context, string) (*replica.Session, error)) func(context.Context, string) (gate.Backend, error) {
	return func(ctx context.Context, credential string) (gate.Backend, error) {
		if detail := n.takeoverDetail(); detail != "" {
			err := kv.NotApplied(kv.CodeNotReady, "%s", detail)
			err.RetryAfter = time.Second
			return nil, err
		}
		return session(ctx, credential)
	}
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
