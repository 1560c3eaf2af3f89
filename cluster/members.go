package cluster

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/peer"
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

// EtcdURL returns the URL at which a server serves etcd's API. It is "" if the server has none, or if gossip has not seen the
// server since this node started. Nodes that advertise one URL for both APIs also find it in the server's record.
func (c *Cluster) EtcdURL(serverID string) string {
	if serverID == c.cfg.ServerID {
		return c.cfg.EtcdURL
	}
	if addr := c.describe(serverID).HTTPAddr; c.cfg.EtcdURL == c.cfg.HTTPAddr && strings.Contains(addr, "://") {
		return addr
	}
	c.gossip.mu.RLock()
	defer c.gossip.mu.RUnlock()
	return c.gossip.last[serverID].EtcdURL
}

// forEachServer calls fn for all servers of the Raft configuration at the same time, and returns the results in their
// order.
func forEachServer[T any](ctx context.Context, c *Cluster, fn func(context.Context, kv.Server) T) []T {
	servers := c.cfg.Consensus.Configuration()
	out := make([]T, len(servers))
	var wg sync.WaitGroup
	for i, s := range servers {
		wg.Go(func() { out[i] = fn(ctx, s) })
	}
	wg.Wait()
	return out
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
	return forEachServer(ctx, c, func(ctx context.Context, s kv.Server) ServerStatus {
		st, err := c.askStatus(ctx, s.ID, statusTimeout)
		contact, known := c.cfg.Consensus.LastContact(s.ID)
		return ServerStatus{
			ServerID: s.ID, Name: c.nameOf(s.ID), Voter: s.Voter, Answered: err == nil, Status: st,
			Live: err == nil || known && time.Since(contact) <= c.cfg.Timing.LiveWithin,
		}
	})
}

func (c *Cluster) askStatus(ctx context.Context, serverID string, timeout time.Duration) (st Status, err error) {
	if serverID == c.cfg.ServerID {
		return c.ownStatus(), nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err = c.call(ctx, c.Target(serverID), get(pathStatus), &st)
	return st, err
}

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

func (c *Cluster) describeMember(ctx context.Context, s kv.Server) kv.Member {
	cons := c.cfg.Consensus
	r := c.describe(s.ID)
	m := kv.Member{
		ID: cmp.Or(r.ID, s.ID), ServerID: s.ID, RaftAddr: cmp.Or(c.Target(s.ID).Addr, s.Addr), HTTPAddr: r.HTTPAddr, GossipAddr: r.GossipAddr, Voter: s.Voter,
		LastContactMS: -1,
	}
	commit := cons.CommitIndex()
	p, seen := c.gossip.peer(s.ID)
	contact, known := cons.LastContact(s.ID)
	recent := known && time.Since(contact) <= c.cfg.Timing.LiveWithin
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

// voters returns the servers of the Raft configuration that have a vote.
func (c *Cluster) voters() []kv.Server {
	return slices.DeleteFunc(slices.Clone(c.cfg.Consensus.Configuration()), func(s kv.Server) bool { return !s.Voter })
}

func (c *Cluster) server(serverID string) (kv.Server, bool) {
	return find(c.cfg.Consensus.Configuration(), func(s kv.Server) bool { return s.ID == serverID })
}

func (c *Cluster) inConfiguration(serverID string) bool {
	_, ok := c.server(serverID)
	return ok
}

const (
	// clockGrace is how long Clocks waits for more voters after a majority has responded.
	clockGrace = 50 * time.Millisecond
	// clockSkewGrace is how much longer it waits if those clocks differ by more than a second.
	clockSkewGrace = time.Second
)

// Clocks returns the wall clocks of the voters that respond, including this node's clock.
// It corrects them to the same instant, with half the round-trip time as the delay of a
// response. It does not wait for all voters, because writes wait for it, and a leader that
// has just failed never responds. It takes at most Timing.Call.
func (c *Cluster) Clocks(ctx context.Context) []time.Time {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	voters := c.voters()
	responses := make(chan *time.Duration, len(voters))
	for _, s := range voters {
		wg.Go(func() { responses <- c.clockOffset(ctx, s.ID) })
	}
	var offsets []time.Duration
	var enough <-chan time.Time
	for pending, patient := len(voters), false; pending > 0; {
		select {
		case off := <-responses:
			pending--
			if off == nil {
				continue
			}
			offsets = append(offsets, *off)
			if len(offsets) == quorum(len(voters)) {
				enough = time.After(clockGrace)
			}
		case <-enough:
			// If the clocks differ, wait for another voter, so that the median is reliable.
			if patient || slices.Max(offsets)-slices.Min(offsets) <= time.Second {
				pending = 0
			}
			patient, enough = true, time.After(clockSkewGrace)
		}
	}
	cancel()
	wg.Wait()
	now := c.cfg.WallClock()
	out := make([]time.Time, len(offsets))
	for i, off := range offsets {
		out[i] = now.Add(off)
	}
	return out
}

// clockOffset returns how far the clock of a server is ahead of this node's, or nil if the server does not respond.
func (c *Cluster) clockOffset(ctx context.Context, serverID string) *time.Duration {
	if serverID == c.cfg.ServerID {
		return new(time.Duration)
	}
	start, own := time.Now(), c.cfg.WallClock()
	var a clockResponse
	if err := c.call(ctx, c.Target(serverID), get(pathClock), &a); err != nil {
		return nil
	}
	return new(time.Unix(0, a.UnixNano).Sub(own.Round(0).Add(time.Since(start) / 2)))
}

// runRemovalCheck keeps this node's Removed flag correct. The flag can be wrong if the leader's notice was lost, or if
// the node was added again while the leader's response was in flight. While the flag disagrees with the state that was
// replicated to this node, runRemovalCheck asks the leader.
func (c *Cluster) runRemovalCheck(ctx context.Context) {
	for sleep.For(ctx, 4*c.cfg.Timing.Reconcile) {
		if c.ClusterID() == "" || c.Removed() == c.looksRemoved() {
			continue
		}
		if err := c.verifyRemoval(ctx, ""); err != nil {
			c.log.Debug("removal not verified", "error", err)
		}
	}
}

// looksRemoved reports whether this node's record is marked as removed, or the configuration lacks this node.
func (c *Cluster) looksRemoved() bool {
	r, _ := c.cfg.Directory.Record(c.cfg.ServerID)
	servers := c.cfg.Consensus.Configuration()
	return r.Removed || len(servers) > 0 && !c.inConfiguration(c.cfg.ServerID)
}

// verifyRemoval asks the leader whether this node was removed, and stores the response durably.
// first, if set, is the server to ask first.
func (c *Cluster) verifyRemoval(ctx context.Context, first string) error {
	var err error = c.noLeader()
	for _, to := range c.leaderGuesses(first) {
		var a membershipResponse
		if err = c.call(ctx, to, post(pathMembership, membershipRequest{ServerID: c.cfg.ServerID}), &a); err != nil {
			continue // not the leader, or unreachable
		}
		if a.Member == a.Removed {
			return kv.Errorf(kv.CodeConflict, "the leader is changing the membership of this node")
		}
		changed := false
		err = c.state.update(func(d *durable) error {
			changed = d.Removed != a.Removed
			d.Removed = a.Removed
			return nil
		})
		if err != nil || !changed {
			return err
		}
		if a.Removed {
			c.log.Warn("this node was removed from the cluster; it comes back only when an administrator adds it", "cluster", c.ClusterID())
		} else {
			c.log.Info("this node is a member of the cluster again", "cluster", c.ClusterID())
		}
		c.gossip.announce()
		return nil
	}
	return err
}

// leaderGuesses returns the servers that may be the leader, the most likely first.
func (c *Cluster) leaderGuesses(first string) []peer.Target {
	ids := []string{first, c.cfg.Consensus.Leader()}
	for _, p := range c.gossip.alive() {
		if p.ClusterID == c.ClusterID() {
			ids = append(ids, p.ServerID)
		}
	}
	for _, r := range c.cfg.Directory.Records() {
		if !r.Removed {
			ids = append(ids, r.ServerID)
		}
	}
	seen := map[string]bool{"": true, c.cfg.ServerID: true}
	var out []peer.Target
	for _, id := range ids {
		if to := c.Target(id); !seen[id] && to.Addr != "" {
			out = append(out, to)
		}
		seen[id] = true
	}
	return out
}

// rejectionShownFor is how long the readiness check shows a leader's rejection after its last arrival.
const rejectionShownFor = 30 * time.Second

// Ready reports whether this node is a member of a cluster. If not, the detail gives the
// reason and the remedy.
func (c *Cluster) Ready() []kv.Check {
	ok, detail := c.readiness()
	return []kv.Check{{Name: "membership", OK: ok, Detail: detail}}
}

func (c *Cluster) readiness() (ok bool, detail string) {
	d := c.state.load()
	if d.Removed {
		return false, "this node was removed from cluster " + d.ClusterID + "; it comes back when an administrator adds it: " + c.joinCommand()
	}
	if why := c.Displaced(); why != "" {
		return false, why
	}
	if d.ClusterID != "" && c.inConfiguration(c.cfg.ServerID) {
		return true, ""
	}
	if r := c.rejection.Load(); r != nil && time.Since(r.at) < rejectionShownFor {
		return false, "the cluster does not accept this node: " + r.reason
	}
	if d.ClusterID != "" {
		return false, "this node belongs to cluster " + d.ClusterID + " and waits for its leader" + ifLeaderless
	}
	if p, formed := c.form.view().formed(); formed && d.Promise == nil {
		return false, "this node sees cluster " + p.ClusterID + " (" + p.Name + ") and waits for its leader to add it" + ifLeaderless
	}
	if s := c.form.detail(); s != "" {
		return false, s + c.joinFailures()
	}
	if len(c.cfg.Join) > 0 {
		return false, "no member of a cluster responds at " + strings.Join(c.cfg.Join, ", ") + " yet; retrying: check join, cluster-name and cluster-secret" + c.joinFailures()
	}
	return false, "this node belongs to no cluster: start it with bootstrap-expect or join, or send to a member of a running cluster: " + c.joinCommand() +
		". If this node had data before, its volume is missing: mount it, because bootstrap-expect would form a new, empty cluster"
}

// ifLeaderless is the advice for a node that waits for the leader of a cluster that may have none.
const ifLeaderless = "; if this lasts, ask a member with sett status whether the cluster has a leader"

// joinCommand returns the command with which an administrator adds this node.
func (c *Cluster) joinCommand() string {
	cmd := "sett join --id " + c.cfg.Name + " --raft-addr " + c.cfg.RaftAddr + " --http-addr " + c.cfg.HTTPAddr
	if c.cfg.Nonvoter {
		cmd += " --nonvoter"
	}
	return cmd
}
