package node

import (
	"context"
	"net"

	"github.com/settkv/sett/cluster/consensus"
	"github.com/settkv/sett/cluster/peer"
	"github.com/settkv/sett/fsm"
)

func (n *Node) openConsensus(l net.Listener) (err error) {
	n.port = peer.Open(peer.Config{
		ServerID: n.identity.ServerID, ClusterID: n.state.ClusterID, Listener: l, Addr: n.raftAddr, Waiting: n.waiting,
		Dial: n.network.DialContext, TLS: n.trust, DialPlain: n.opts.PlainPeers, Logger: n.log.With("component", "peer"),
	})
	n.consensus, err = consensus.Open(consensus.Config{
		ServerID: n.identity.ServerID, Streams: n.port.Streams(peer.Raft),
		Logs: n.logs.Logs(), Stable: n.logs.Stable(), Snapshots: n.store.Raft(), FSM: fsm.RaftFSM{FSM: n.fsm},
		Envelope: n.fsm, LeaderCommand: n.leaderCommand, FoundingCommands: n.foundingCommands, Resolve: n.resolve,
		HeartbeatTimeout: n.opts.HeartbeatTimeout, CheckOwnVote: n.checkOwnVote,
		SnapshotInterval: n.cfg.SnapshotInterval, SnapshotThreshold: n.cfg.SnapshotThreshold,
		SnapshotThresholdBytes: n.cfg.SnapshotThresholdBytes, TrailingLogsBytes: n.cfg.TrailingLogsBytes,
		// consensus treats 0 as its default, so pass at least 1. That keeps no more log than 0 would, because the
		// newest entry always stays.
		TrailingLogs: max(n.cfg.TrailingLogs, 1),
		InstallRate:  n.cfg.InstallRate, DiskFull: disk{n}.Full,
		// A snapshot's label and its data are in one directory. fsm.Open has checked that the data covers the newest snapshot.
		NoSnapshotRestoreOnStart: true,
		AppliedIndex:             n.fsm.Info().Applied,
		MaxInflightBytes:         n.cfg.MaxInflightBytes, Logger: n.log, Registerer: n.metrics.registry,
		OnLeadership: func(leads bool, term uint64) { n.replica.Load().Jobs().Leadership(leads, term) },
		OnFatal:      n.fatal, OnRoundTrip: n.noteRoundTrip,
	})
	return err
}

// waiting is peer.Config.Waiting.
func (n *Node) waiting() (name, httpAddr string) {
	if n.state.Started() && !n.state.Removed() {
		return "", ""
	}
	return n.cfg.ID, n.httpAddr
}

// resolve returns the address of a server to consensus. It finds none until gossip runs, which starts after consensus.
func (n *Node) resolve(serverID string) (string, bool) {
	if n.replica.Load() == nil {
		return "", false
	}
	addr := n.cluster.Target(serverID).Addr
	return addr, addr != ""
}

func (n *Node) checkOwnVote(ctx context.Context) error {
	select {
	case <-n.assembled:
		return n.cluster.CheckOnlyVoter(ctx)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// foundingCommands runs only after leaderCommand has succeeded, so the replica exists.
func (n *Node) foundingCommands(ctx context.Context) [][]byte {
	return n.replica.Load().Jobs().FoundingCommands(ctx)
}

func (n *Node) leaderCommand(ctx context.Context, _ uint64) ([]byte, error) {
	select {
	case <-n.assembled:
		return n.replica.Load().Jobs().LeaderCommand(ctx)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
