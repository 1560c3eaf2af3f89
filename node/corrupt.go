package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/cluster/peer"
	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/raftstore"
	"github.com/settkv/sett/snapshot"
)

// The pause between two checks of a disk that seems corrupt. It doubles after each check. Tests set other values.
const (
	firstRecheckPause   = time.Second
	longestRecheckPause = 30 * time.Second
)

// recoverCorruptData opens the stores of a node whose data seems corrupt or incomplete. It returns when the data can be read
// again, when the node has been reset to be rebuilt, or when ctx ends. That may take forever. Until then the node runs
// neither Raft nor gossip, and serves only the probes, on l.
//
// Invariant (errors destroy nothing): the node gives up its data and identity only if a second read of the disk finds
// corruption again, and if a quorum of voters is healthy without this node, so that it can be rebuilt. If the data can be
// read, the node keeps its identity.
// Other voters in the configuration are no proof of such a quorum, because they may be corrupt too.
func (n *Node) recoverCorruptData(ctx context.Context, found error, l net.Listener) error {
	remedy := "If there are no other voters, or they are lost permanently, stop the node and run " +
		n.dir.recoverCommand(n.keys) + ", which keeps intact data beside a corrupt, missing or older Raft log. If the " +
		"data store itself is corrupt, restore the data directory from a copy, or move it away to start without its data"
	n.log.Error("this node's data seems corrupt; the node keeps the data, serves only the probes and checks the disk "+
		"again", "found", found, "remedy", remedy)
	report := func(found, missing error) {
		s := fmt.Sprintf("the data in %s seems corrupt: %v. The node keeps the data. It continues when the disk can be read again, or "+
			"when a quorum of healthy voters can rebuild it, which is not possible yet: %v. %s",
			n.dir.root, found, missing, remedy)
		n.showNotReady(health.Corrupt.Of(s))
	}
	report(found, errors.New("the voters have not been asked yet"))
	defer n.serveProbes(l)()

	longest := cmp.Or(n.opts.Timing.JoinMax, longestRecheckPause)
	for pause := cmp.Or(n.opts.Timing.JoinMin, firstRecheckPause); ; pause = min(2*pause, longest) {
		if !wait.For(ctx, pause) {
			return ctx.Err()
		}
		for _, dir := range n.dir.places() {
			dbdir.DropCached(dir)
		}
		err := n.reopen(ctx)
		if !isCorruption(err) {
			if err == nil {
				n.log.Warn("the disk can be read again; this node continues with its data", "found_before", found)
			}
			return err
		}
		n.closeStores()
		found = err
		clusterID, missing := n.confirmQuorum(ctx)
		if missing == nil {
			n.log.Error("this node's data is corrupt; it is moved aside, and the node comes back as a new server",
				"found", found, "server_id", n.identity.ServerID)
			return n.rebuild(ctx, clusterID)
		}
		report(found, missing)
		n.log.Warn("this node's data still seems corrupt; the node keeps it", "found", found, "not_rebuilt_because", missing)
	}
}

// reopen opens the stores. If the identity was corrupt so far, it reads that again first.
func (n *Node) reopen(ctx context.Context) (err error) {
	if n.identity.ServerID == "" {
		if n.identity, err = n.dir.identify(n.cfg.ID); err != nil {
			return err
		}
	}
	return n.openStores(ctx)
}

// rebuild moves the data aside, or deletes it if it is in memory, and opens empty stores for a new server with the same name.
func (n *Node) rebuild(ctx context.Context, clusterID string) (err error) {
	if n.identity, err = n.dir.reseed(n.cfg.ID, clusterID); err != nil {
		return err
	}
	n.log.Warn("this node has a new identity", "server_id", n.identity.ServerID)
	return n.openStores(ctx)
}

// confirmQuorum asks the cluster of this data whether a quorum of its voters is healthy. missing is nil if so, and the
// reason if not. seeds are further gossip addresses of the cluster.
func (n *Node) confirmQuorum(ctx context.Context, seeds ...string) (clusterID string, missing error) {
	cfg := n.clusterConfig()
	cfg.Join = slices.Concat(cfg.Join, seeds)
	cfg.ServerID, clusterID = n.corruptServerID(), n.identity.Rejoin
	if st, err := cluster.OpenState(n.dir.root); err == nil {
		if st.Removed() {
			return "", errors.New("this node was removed from its cluster, and a rebuilt node would join the cluster again")
		}
		clusterID = cmp.Or(st.ClusterID(), clusterID)
		cfg.Join = slices.Concat(cfg.Join, st.Seeds())
	}
	if clusterID == "" {
		label, _, _ := snapshot.PeekLabel(n.dir.path(stateName)) // after an error, the label names no cluster
		clusterID = label.ClusterID
	}
	if clusterID != "" {
		_, missing = n.askStanding(ctx, cfg, clusterID)
		return clusterID, missing
	}
	// No readable file has the cluster id. Use the cluster that lists this server.
	cfg.Port = n.dialingPort(cfg, "")
	defer cfg.Port.Close()
	seen, err := cluster.SeenClusters(ctx, cfg)
	for _, id := range seen {
		var own cluster.Standing
		own, err = n.askStanding(ctx, cfg, id)
		if err == nil && own.Member {
			return id, nil
		}
		err = cmp.Or(err, fmt.Errorf("cluster %s has no server %s", id, cfg.ServerID))
	}
	return "", fmt.Errorf("no readable file names the cluster of this data, and %w", cmp.Or(err, errors.New("no node of a cluster was reached at the addresses in join")))
}

// recordedSeeds returns the gossip addresses of the other members. The first node of a cluster has no join.
func (n *Node) recordedSeeds() (seeds []string) {
	for _, r := range n.fsm.Records() {
		if !r.Removed && r.GossipAddr != "" && r.ServerID != n.identity.ServerID {
			seeds = append(seeds, r.GossipAddr)
		}
	}
	return seeds
}

// corruptServerID returns the id of the server whose data seems corrupt. If node.json is corrupt, the id comes from the copy
// beside the votes. Without that too, it is an id that no cluster knows.
func (n *Node) corruptServerID() string {
	if n.identity.ServerID != "" {
		return n.identity.ServerID
	}
	votes, _ := raftstore.PeekVotes(n.dir.path(raftName)) // after an error, there are no values
	return cmp.Or(string(votes[ownerKey]), uuid.NewString())
}

// askStanding is cluster.AskStanding with a port for the cluster clusterID.
func (n *Node) askStanding(ctx context.Context, cfg cluster.Config, clusterID string) (cluster.Standing, error) {
	cfg.Port = n.dialingPort(cfg, clusterID)
	defer cfg.Port.Close()
	return cluster.AskStanding(ctx, cfg, clusterID)
}

// dialingPort opens a port that only dials out, because the other nodes must see this one as dead.
func (n *Node) dialingPort(cfg cluster.Config, clusterID string) *peer.Port {
	return peer.Open(peer.Config{
		ServerID: cfg.ServerID, ClusterID: func() string { return clusterID }, Dial: n.network.DialContext, TLS: n.trust, Logger: cfg.Logger,
	})
}
