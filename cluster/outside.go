package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/memberlist"

	"github.com/settkv/sett/internal/base/seldom"
)

// ConfirmQuorum returns nil if the leader of the cluster clusterID confirms that a quorum of its voters responds to it.
// Call it on a node that runs neither Raft nor gossip, so that the quorum does not include this node. If there is no such
// confirmation, the error says why. A server that was removed also gets an error, because under a new id the cluster would
// add it again. So does a member that has another name than cfg.Name, because a new server would not replace it.
//
// cfg is as for Open; ServerID is the id of the calling server. State, Consensus and Directory are not used. Join must list
// addresses of other nodes, and Port must be for clusterID.
func ConfirmQuorum(ctx context.Context, cfg Config, clusterID string) error {
	_, err := askLeader(ctx, cfg, clusterID)
	return err
}

// ConfirmMember is like ConfirmQuorum, and the leader must also confirm that the calling server is in its configuration.
// That proves which cluster a server belongs to if its own files no longer tell.
func ConfirmMember(ctx context.Context, cfg Config, clusterID string) error {
	own, err := askLeader(ctx, cfg, clusterID)
	if err == nil && !own.Member {
		return fmt.Errorf("cluster %s has no server %s", clusterID, cfg.ServerID)
	}
	return err
}

// SeenClusters returns the ids of the clusters of the nodes in cfg.Join. The other nodes do not see the caller. cfg is as
// for ConfirmQuorum, with a Port for no cluster.
func SeenClusters(ctx context.Context, cfg Config) ([]string, error) {
	var ids []string
	for _, addr := range otherNodes(cfg) {
		// Each address gets its own observer, which would otherwise tell one cluster about the nodes of another.
		g, err := openObserver(ctx, outsider(cfg, ""))
		if err != nil {
			return nil, fmt.Errorf("ask the cluster: %w", err)
		}
		g.observe(ctx, addr)
		for _, p := range g.alive() {
			if p.ClusterID != "" && !slices.Contains(ids, p.ClusterID) {
				ids = append(ids, p.ClusterID)
			}
		}
		_ = g.ml.Shutdown() // an error changes nothing for the caller
		if err := ctx.Err(); err != nil {
			return nil, err
		}
	}
	return ids, nil
}

// outsider returns a Cluster that can only observe gossip and call other nodes.
func outsider(cfg Config, clusterID string) *Cluster {
	cfg.defaults()
	// A new id: no other node knows it, so gossip about it changes nothing there.
	cfg.ServerID, cfg.Logger = uuid.NewString(), slog.New(slog.DiscardHandler)
	cfg.State = &State{}
	cfg.State.cur.Store(&durable{ClusterID: clusterID})
	return &Cluster{cfg: cfg, log: cfg.Logger, state: cfg.State, warn: &seldom.Limiter{Every: cfg.Timing.WarnEvery}, poke: make(chan struct{}, 1)}
}

// otherNodes returns the addresses in cfg.Join without this node's own.
func otherNodes(cfg Config) []string {
	others := slices.Compact(slices.Sorted(slices.Values(cfg.Join)))
	return slices.DeleteFunc(others, func(addr string) bool { return addr == cfg.GossipAddr || addr == cfg.GossipAdvertise })
}

// askLeader returns what the leader of the cluster knows about the calling server. Its errors are those of ConfirmQuorum.
func askLeader(ctx context.Context, cfg Config, clusterID string) (own membershipResponse, err error) {
	c := outsider(cfg, clusterID)
	g, err := openObserver(ctx, c)
	if err != nil {
		return own, fmt.Errorf("ask the cluster: %w", err)
	}
	defer func() { _ = g.ml.Shutdown() }() // an error changes nothing for the caller

	asked, others := map[string]bool{}, otherNodes(cfg)
	for _, addr := range others {
		g.observe(ctx, addr)
		for _, p := range g.alive() {
			if ctx.Err() != nil {
				return own, ctx.Err()
			}
			if asked[p.ServerID] || p.ClusterID != clusterID || p.Name == cfg.Name {
				continue
			}
			asked[p.ServerID] = true
			// Only a leader responds, and only after a quorum of voters has responded to messages that it sent after this request.
			if c.call(ctx, p.target(), post(pathMembership, membershipRequest{ServerID: cfg.ServerID}), &own) != nil {
				continue
			}
			if own.Removed {
				return own, errors.New("this node was removed from its cluster, which would add it again")
			}
			if own.Member && own.Name != "" && own.Name != cfg.Name {
				return own, fmt.Errorf("this data belongs to node %s, not %s, and a node can't be renamed: start it with its id, "+
					"and undo any edit of node.json", own.Name, cfg.Name)
			}
			return own, nil
		}
	}
	switch {
	case len(others) == 0:
		return own, errors.New("no address of another node is known: set join")
	case len(asked) == 0:
		return own, fmt.Errorf("no node of cluster %s was reached at %s", clusterID, strings.Join(others, ", "))
	}
	return own, fmt.Errorf("no leader with a quorum of voters is among the nodes that were reached (%d): start the missing ones", len(asked))
}

// observe joins the nodes at an address of Config.Join. After a failure, alive lacks them.
func (g *gossip) observe(ctx context.Context, addr string) {
	hosts, _ := g.resolve(ctx, addr)
	for _, host := range hosts {
		_ = host.Try(func(to string) error {
			_, err := g.meet(ctx, to)
			return err
		})
	}
}

// openObserver opens gossip that sees the other nodes and stays invisible to them.
func openObserver(ctx context.Context, c *Cluster) (*gossip, error) {
	g := &gossip{c: c, dirty: make(chan struct{}, 1), peers: map[string]sighting{}}
	g.last, g.gone, g.since = map[string]sighting{}, map[string]time.Time{}, map[string]time.Time{}
	conf, err := g.config(ctx)
	if err != nil {
		return nil, err
	}
	// Other nodes must not see this node as alive, so nothing listens on its gossip address.
	conf.BindPort, conf.AdvertisePort = 0, 0
	conf.ProbeInterval, conf.GossipInterval, conf.PushPullInterval = 0, 0, 0
	if g.ml, err = memberlist.Create(conf); err != nil {
		return nil, err
	}
	// memberlist sends its own state when it joins. Other nodes ignore the state "left" of a node that they don't know.
	if err := g.ml.Leave(0); err != nil {
		return nil, errors.Join(err, g.ml.Shutdown())
	}
	return g, nil
}
