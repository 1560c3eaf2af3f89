package node

import (
	"context"
	"strings"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/consensus"
	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/kv"
)

func (n *Node) openCluster(ctx context.Context) (err error) {
	cc := n.clusterConfig()
	cc.ServerID, cc.RaftAddr, cc.HTTPAddr, cc.Port = n.identity.ServerID, n.raftAddr, n.httpAddr, n.port
	cc.State, cc.Directory = n.state, directory{n.fsm, n.consensus}
	cc.Consensus = cluster.FullConsensus(n.consensus)
	cc.Status, cc.Hasten, cc.EtcdURL = n.peerStatus, n.consensus.Hasten, n.etcdURL()
	cc.FixedAddr, cc.Created = !strings.HasSuffix(n.cfg.RaftAddr, ":0"), n.identity.Created
	cc.Rejoin, cc.FeatureLevel = n.askForRestart, func() uint64 { return n.fsm.Info().Level }
	cc.Secure = n.cfg.Secure
	cc.DemoteDeadAfter = n.cfg.DemoteDeadAfter
	cc.PreferredLeaders = func() []string { return n.fsm.Info().Settings.PreferredLeaderIDs() }
	cc.Listed, cc.SteadyFor = n.opts.Members, n.opts.SteadyFor
	if n.opts.LoginsGuardRoster && len(n.gossip) == 0 {
		cc.RosterOnly = func() bool { return n.fsm.Access().Enabled() }
		cc.FromEtcd = func() bool { return n.fsm.Info().EtcdID != 0 }
	}
	if t := n.opts.Takeover; t != nil {
		cc.TakingOver, cc.EtcdMember = func() bool { return t.Detail() != "" }, t.Data.Member
		cc.Etcd, cc.EtcdSnapshot = t.Data, t.Snapshot
	}
	n.keepStoredAddr(&cc)
	n.cluster, err = cluster.Open(ctx, cc)
	return err
}

// clusterConfig returns the part of the configuration that needs no stores.
func (n *Node) clusterConfig() cluster.Config {
	return cluster.Config{
		Name: n.cfg.ID, Version: n.opts.Version, ClusterName: n.cfg.ClusterName, Token: n.opts.ClusterToken,
		GossipAddr: n.cfg.GossipAddr, GossipAdvertise: n.cfg.GossipAdvertise, GossipKeys: n.gossip,
		GossipOnPort: n.cfg.GossipAdvertise == n.cfg.RaftAdvertise && n.cfg.RaftAdvertise != "" && !strings.HasSuffix(n.cfg.RaftAdvertise, ":0"),
		Join:         n.cfg.Join, BootstrapExpect: n.cfg.BootstrapExpect, Nonvoter: n.cfg.Nonvoter, ReplaceAfter: n.cfg.ReplaceAfter,
		RemoveDeadAfter: n.cfg.RemoveDeadAfter, Timing: n.opts.Timing, WallClock: n.opts.WallClock, Logger: n.log.With("component", "cluster"),
	}
}

// directory implements cluster.Directory. The state machine holds the member records, and commands change them.
type directory struct {
	*fsm.FSM
	consensus *consensus.Consensus
}

func (d directory) PutRecord(ctx context.Context, r kv.MemberRecord) error {
	res, _, err := d.consensus.Propose(ctx, fsm.EncodeMember(r))
	if err != nil {
		return err
	}
	if out, ok := res.(fsm.Result); !ok || out.Err != nil {
		return kv.Unknown(out.Err, "the member's record may not have been stored")
	}
	return nil
}
