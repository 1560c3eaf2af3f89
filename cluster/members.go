package cluster

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// statusTimeout is how long Members and Statuses wait for the nodes' responses.
const statusTimeout = 500 * time.Millisecond

// Members returns the servers of the Raft configuration, ordered by name. It asks each of
// them for its applied index and takes at most half a second. Only the leader knows the
// time of the last contact; on other nodes it is -1.
func (c *Cluster) Members(ctx context.Context) []kv.Member {
	out := forEachServer(ctx, c, c.describeMember)
	slices.SortFunc(out, func(a, b kv.Member) int {
		return cmp.Or(strings.Compare(a.ID, b.ID), strings.Compare(a.ServerID, b.ServerID))
	})
	return out
}

// forEachServer calls fn for all servers of the Raft configuration at the same time, and returns the results in their
// order.
func forEachServer[T any](ctx context.Context, c *Cluster, fn func(context.Context, roster.Server) T) []T {
	return forEach(ctx, c.cfg.Consensus.Configuration(), fn)
}

// forEach is forEachServer for some servers.
func forEach[T any](ctx context.Context, servers []roster.Server, fn func(context.Context, roster.Server) T) []T {
	return wait.Each(servers, func(_ int, s roster.Server) T { return fn(ctx, s) })
}

// ServerStatus is a server of the Raft configuration with its own report.
type ServerStatus struct {
	ServerID string
	Name     string
	Voter    bool
	// Answered is false if the server did not respond in time; Status is then empty.
	Answered bool
	// Live is true if the server responded or had recent Raft contact with this node.
	Live bool
	Status
}

// Statuses asks every server of the Raft configuration for its status. It takes at most
// half a second.
func (c *Cluster) Statuses(ctx context.Context) []ServerStatus {
	return forEachServer(ctx, c, func(ctx context.Context, s roster.Server) ServerStatus {
		st, err := c.askStatus(ctx, s.ID, statusTimeout)
		return ServerStatus{
			ServerID: s.ID, Name: c.nameOf(s.ID), Voter: s.Voter, Answered: err == nil, Status: st,
			Live: err == nil || c.inContact(s.ID),
		}
	})
}

func (c *Cluster) askStatus(ctx context.Context, serverID string, timeout time.Duration) (st Status, err error) {
	if serverID == c.cfg.ServerID {
		return c.ownStatus(), nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err = c.call(ctx, c.Target(serverID), pathStatus, nil, &st)
	return st, err
}

// IsBelowFloor reports whether the server responds, and its version or its settings keep it below feature.Floor.
func (s ServerStatus) IsBelowFloor() bool { return feature.CheckCluster(s.Level) != nil }

// RoomForGrowth reports whether a quorum of the voters can store more data. A live voter counts as full only
// if it reported a full disk. If the live voters are no quorum, RoomForGrowth returns true, because then the
// missing voters are the problem and not the disks.
func RoomForGrowth(servers []ServerStatus) bool {
	voters, live, full := 0, 0, 0
	for _, s := range servers {
		if !s.Voter {
			continue
		}
		voters++
		if s.Live {
			live++
		}
		if s.DiskFull {
			full++
		}
	}
	return live < quorum(voters) || live-full >= quorum(voters)
}

// member returns one server of the Raft configuration, with its status.
func (c *Cluster) member(ctx context.Context, serverID string) (kv.Member, error) {
	if s, ok := c.server(serverID); ok {
		return c.describeMember(ctx, s), nil
	}
	return kv.Member{}, kv.Errorf(kv.CodeNotFound, "server %s is not a member any more", serverID)
}

func (c *Cluster) describeMember(ctx context.Context, s roster.Server) kv.Member {
	cons := c.cfg.Consensus
	r := c.describe(s.ID)
	m := kv.Member{
		ID: cmp.Or(r.ID, s.ID), ServerID: s.ID, RaftAddr: cmp.Or(c.Target(s.ID).Addr, s.Addr), HTTPAddr: r.HTTPAddr, GossipAddr: r.GossipAddr, Voter: s.Voter,
		LastContactMS: -1,
	}
	commit := cons.CommitIndex()
	p, seen := c.gossip.Peer(s.ID)
	contact, known := cons.LastContact(s.ID)
	recent := c.inContact(s.ID)
	if s.ID == c.cfg.ServerID {
		seen, recent, m.LastContactMS = true, true, 0
	} else if known && c.IsLeader() {
		m.LastContactMS = max(time.Since(contact).Milliseconds(), 0)
	}
	m.State, m.Version = memberState(seen, recent, c.IsLeader()), p.Version
	m.Lag = commit // without any report the server may lack the whole log
	if match, ok := cons.Match(s.ID); ok {
		m.Lag = behind(commit, match)
	}
	var st Status
	if seen || recent {
		var err error
		if st, err = c.askStatus(ctx, s.ID, statusTimeout); err == nil {
			m.AppliedIndex, m.Version, m.Install = st.AppliedIndex, st.Version, st.Install
			m.Lag = behind(commit, st.AppliedIndex)
		}
	}
	m.Role = c.roleOf(s.ID, st.Role)
	return m
}

// roleOf returns a server's role. It trusts this node's own knowledge of the leader more
// than the server's report, which may be older.
func (c *Cluster) roleOf(serverID, says string) string {
	switch {
	case serverID == c.cfg.Consensus.Leader():
		return kv.RoleLeader
	case says == kv.RoleCandidate:
		return says
	}
	return kv.RoleFollower
}

// memberState combines gossip contact and Raft contact. With only one of them a server is
// suspect. Nodes other than the leader have no Raft contact and go by gossip alone.
func memberState(gossip, raft, leader bool) string {
	switch {
	case gossip && (raft || !leader):
		return kv.StateAlive
	case gossip || raft:
		return kv.StateSuspect
	}
	return kv.StateGone
}

func behind(commit, index uint64) uint64 { return commit - min(commit, index) }

// Voters returns the servers of the Raft configuration that have a vote.
func (c *Cluster) Voters() []roster.Server {
	return slices.DeleteFunc(slices.Clone(c.cfg.Consensus.Configuration()), func(s roster.Server) bool { return !s.Voter })
}

func (c *Cluster) server(serverID string) (roster.Server, bool) {
	return roster.Find(c.cfg.Consensus.Configuration(), func(s roster.Server) bool { return s.ID == serverID })
}

func (c *Cluster) inConfiguration(serverID string) bool {
	_, ok := c.server(serverID)
	return ok
}

// AwaitsThirdVote reports whether the cluster has fewer than three voters, and will have three once the leader has
// promoted this node and the other nonvoters that run.
func (c *Cluster) AwaitsThirdVote() bool {
	var voters, others int
	var awaits bool
	for _, s := range c.cfg.Consensus.Configuration() {
		r, recorded := c.cfg.Directory.Record(s.ID)
		_, runs := c.gossip.Peer(s.ID)
		switch {
		case s.Voter:
			voters++
		case s.ID == c.cfg.ServerID:
			awaits = !r.Nonvoter && (recorded || !c.cfg.Nonvoter)
		case !r.Nonvoter && runs:
			others++
		}
	}
	return awaits && voters < 3 && voters+others >= 2
}
