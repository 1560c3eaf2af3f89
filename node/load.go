package node

import (
	"cmp"
	"context"
	"errors"

	"github.com/google/uuid"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/consensus"
	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/kv"
)

// load creates the data directory of cfg with the keys of src, and keeps their revisions (see fsm.Import). The directory is that
// of a new cluster of one, with the name and the cluster settings of cfg. load opens no port, and verifies the stored data
// before it returns. After an error the directory must be deleted.
func load(ctx context.Context, cfg config.Config, opts Options, src kv.Backup) (info fsm.Info, err error) {
	n := &Node{cfg: cfg, opts: opts, log: opts.Logger, done: make(chan struct{})}
	n.metrics = newMetrics(n, prometheus.NewRegistry())
	if n.keys, err = config.ReadKeyFile(cfg.Badger.EncryptionKeyFile); err != nil {
		return info, err
	}
	if n.dir, err = openDataDir(cfg.DataDir); err != nil {
		return info, err
	}
	if n.identity, err = n.dir.identify(cfg.ID); err == nil {
		err = n.openStores(ctx)
	}
	if err == nil {
		err = n.importKeys(ctx, src)
	}
	if err != nil {
		n.closeStores()
		return info, errors.Join(err, n.dir.close())
	}
	return n.fsm.Info(), n.closeSurvivor()
}

// importKeys fills the open, empty stores with the keys of src, and makes the node a new cluster of one.
func (n *Node) importKeys(ctx context.Context, src kv.Backup) error {
	clusterID := uuid.NewString()
	if err := n.state.SetClusterID(clusterID); err != nil {
		return err
	}
	if err := n.fsm.Import(ctx, src); err != nil {
		return err
	}
	founder := consensus.Founder{
		ServerID: n.identity.ServerID, Addr: cmp.Or(n.cfg.RaftAdvertise, n.cfg.RaftAddr), // the leader corrects a wrong address
		Logs: n.logs.Logs(), Stable: n.logs.Stable(), Snapshots: n.store.Raft(), FSM: fsm.RaftFSM{FSM: n.fsm},
	}
	if err := founder.Found(n.fsm.Batch([][]byte{fsm.EncodeInit(clusterID, n.cfg.ClusterName, n.ownSettings())})); err != nil {
		return err
	}
	return n.fsm.Scrub(ctx)
}
