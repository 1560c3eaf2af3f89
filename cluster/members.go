package cluster

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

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

// Report is a node's status and readiness, as it sends them to other nodes.
type Report struct {
	Status kv.Status  `json:"status"`
	Checks []kv.Check `json:"checks"`
	// Activity and Backups are optional, and older versions ignore them.
	Activity *kv.Activity     `json:"activity,omitempty"`
	Backups  *kv.BackupStatus `json:"backups,omitempty"`
}

// ReportWith sets the function that returns this node's report. Until then the node reports only its Status.
func (c *Cluster) ReportWith(report func() Report) { c.report.Store(&report) }

func (c *Cluster) onReport(context.Context, empty) (Report, error) {
	report := c.report.Load()
	if report == nil {
		return Report{}, kv.Errorf(kv.CodeNotFound, "this node has no report yet")
	}
	return (*report)(), nil
}

// Reports asks every server of the Raft configuration for its report, and returns them ordered by name. It waits until ctx
// ends for servers that don't respond.
func (c *Cluster) Reports(ctx context.Context) []kv.NodeReport {
	out := forEachServer(ctx, c, c.askReport)
	if c.cfg.Consensus.Leader() == "" {
		// The cluster may have been replaced. Starting a missing voter could then give the old cluster a quorum again,
		// so the advice must warn of that.
		remedy := "start, resume or reconnect it, unless the cluster has been recovered or restored elsewhere"
		if slices.ContainsFunc(out, func(n kv.NodeReport) bool { return n.OtherCluster != "" }) {
			remedy = "don't start it with its old data if the other cluster replaces this one"
		}
		for i := range out {
			out[i].Problem = strings.Replace(out[i].Problem, startIt, remedy, 1)
		}
	}
	slices.SortFunc(out, func(a, b kv.NodeReport) int {
		return cmp.Or(strings.Compare(a.ID, b.ID), strings.Compare(a.ServerID, b.ServerID))
	})
	return out
}

func (c *Cluster) askReport(ctx context.Context, s kv.Server) kv.NodeReport {
	n := kv.NodeReport{ID: c.nameOf(s.ID), ServerID: s.ID, Responded: true}
	var r Report
	var err error
	if s.ID == c.cfg.ServerID {
		r, err = c.onReport(ctx, empty{})
	} else {
		err = c.call(ctx, c.Target(s.ID), get(pathReport), &r)
	}
	if err == nil {
		n.Status, n.Checks, n.Activity, n.Backups = &r.Status, r.Checks, r.Activity, r.Backups
		return n
	}
	if errors.Is(err, kv.ErrNotFound) { // an older version
		if st, err := c.askStatus(ctx, s.ID, c.cfg.Timing.Call); err == nil {
			n.Checks = []kv.Check{DiskCheck(st.DiskFull)}
			return n
		}
	}
	f := c.examine(ctx, s)
	n.Responded, n.Problem, n.OtherCluster = false, f.cause+": "+f.remedy, f.cluster
	return n
}

// DiskCheck returns the readiness check of a node's disk.
func DiskCheck(full bool) kv.Check {
	if full {
		return kv.Check{Name: "disk", Detail: "the disk is nearly full, so writes fail unless a majority of the voters has space: " +
			"grow the volume, free space on it or delete keys; don't delete files in the data directory"}
	}
	return kv.Check{Name: "disk", OK: true}
}

// Installing returns the progress of the snapshot that this node receives, or nil if it receives none.
func (c *Cluster) Installing() *kv.Install { return c.cfg.Status().Install }

// nameOf returns the name of a server's node, or the server id if the name is unknown.
func (c *Cluster) nameOf(serverID string) string { return cmp.Or(c.describe(serverID).ID, serverID) }

// ReportTimeout is a time within which a healthy member sends its report.
const ReportTimeout = 1500 * time.Millisecond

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
