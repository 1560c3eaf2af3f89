package node

import (
	"context"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/cluster/replica"
	"github.com/settkv/sett/cluster/standby"
	"github.com/settkv/sett/cluster/standby/etcdsource"
	"github.com/settkv/sett/cluster/standby/settsource"
	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/kv"
)

// Standby returns the node's service for pairs of clusters, for tests and tools in this process.
func (n *Node) Standby() *standby.Service { return n.standby }

// newStandby creates the node's part in a pair, and does not start it.
func (n *Node) newStandby(r *replica.Replica) replica.Standby {
	n.standby = standby.New(standby.Node{ID: n.cfg.ID, Replica: r, FSM: n.fsm.Reader}, standby.Config{
		Cluster: standbyCluster{n}, Open: n.openSource, Logger: n.log.With("component", "standby"),
	})
	n.follower = n.standby.Follower
	return n.follower
}

func (n *Node) openSource(src kv.StandbySource, clusterID string) (role.Source, error) {
	if src.Kind == kv.SourceEtcd {
		return etcdsource.Open(src, clusterID, disk{n}.scratch())
	}
	return settsource.Open(src, clusterID)
}

// standbyCluster implements standby.Cluster.
type standbyCluster struct{ n *Node }

func (c standbyCluster) ID(kind kv.SourceKind) string {
	if kind == kv.SourceEtcd {
		return strconv.FormatUint(c.n.clusterNumber(), 16)
	}
	return c.n.cluster.ClusterID()
}

func (c standbyCluster) Endpoints() (all []string) {
	members := c.n.fsm.Records()
	if leader, ok := c.n.cluster.Leader(); ok && len(members) == 0 { // a new cluster records them a moment later
		members = append(members, roster.MemberRecord{HTTPAddr: leader.HTTPAddr})
	}
	for _, m := range members {
		if !m.Removed && m.HTTPAddr != "" {
			all = append(all, c.n.urlOf(m.HTTPAddr))
		}
	}
	return all
}

func (c standbyCluster) Leads() (bool, <-chan struct{}) {
	changed := c.n.consensus.LeaderChanged()
	return c.n.consensus.Leader() == c.n.identity.ServerID, changed
}

func (c standbyCluster) Traits(ctx context.Context) map[string]role.Traits {
	ctx, cancel := context.WithTimeout(ctx, cluster.ReportTimeout)
	defer cancel()
	members := map[string]role.Traits{}
	for _, r := range c.n.cluster.Reports(ctx) {
		if r.Status != nil {
			t := role.TraitsOf(r.Status, c.n.fsm.Access().Enabled())
			t.DiskFull = r.Status.Disk.Full
			members[r.ID] = t
		}
	}
	return members
}

func (n *Node) features() kv.NodeFeatures {
	etcd := n.cfg.EtcdAddr != ""
	return kv.NodeFeatures{
		EtcdAPI: etcd, CertLogin: etcd && n.cfg.EtcdCertLogin, TLS: n.clientTLS != nil, Encrypted: len(n.keys) > 0,
	}
}

func (n *Node) registerFollower() {
	f := n.follower
	gauge := func(name, help string, labels prometheus.Labels, value func() float64) {
		opts := prometheus.GaugeOpts{Name: name, Help: help, ConstLabels: labels}
		n.metrics.registry.MustRegister(prometheus.NewGaugeFunc(opts, value))
	}
	for _, p := range []kv.StandbyPhase{
		kv.StandbyFollowing, kv.StandbyDraining, kv.StandbyDrained, kv.StandbyPromoting, kv.StandbyAborting,
		kv.StandbyFenced,
	} {
		gauge("sett_standby_phase", "1 for the phase of a standby or a fenced source. All are 0 if it takes writes.",
			prometheus.Labels{"phase": string(p)}, func() float64 { return oneIf(f.State().Phase == p) })
	}
	gauge("sett_standby_lag_seconds", "Age of the oldest change of the source that this node may lack.", nil,
		func() float64 { return f.Status().Lag.Seconds() })
	gauge("sett_standby_last_equal_seconds", "Unix time of the standby's last comparison if that was equal, else 0.",
		nil, func() float64 { return float64(max(0, f.State().ComparedAt.Unix())) })
	gauge("sett_standby_different", "1 if the standby differs from its source.", nil, func() float64 {
		st := f.Status()
		return oneIf(st.Phase != kv.StandbyNone && st.Comparison != nil && st.Comparison.Difference != "")
	})
	gauge("sett_standby_warning", "1 if this node's status has a warning about the standby.", nil,
		func() float64 { return oneIf(f.State().Warning != "") })
}
