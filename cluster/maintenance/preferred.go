package maintenance

import (
	"context"
	"slices"
	"time"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// A leader that is not among the preferred leaders transfers leadership to one that has been fit for 30 s. That alone
// would flap if a node fails only while it leads, or every few minutes. So each node remembers its attempts of the last
// day, also across terms, and pauses four times longer after each: 2 min, 8 min, 32 min, 2 h, 9 h and 34 h.
//
// Invariant (no flapping): a running node transfers leadership to the same preferred node at most six times a day.
const (
	// fitPeriods is for how many of cluster.Timing.Stabilize a preferred node must have been fit.
	fitPeriods     = 15
	attemptsMemory = 24 * time.Hour
)

// observation is a leader's knowledge at one instant.
type observation struct {
	at      time.Time
	servers []cluster.ServerStatus
	equals  []string // see cluster.Cluster.Equals
	// busy is set during work that a change of the leader would disturb.
	busy bool
}

// preference decides when leadership returns to a preferred node. It does no I/O, and reads no clock.
type preference struct {
	ids      []string
	fitFor   time.Duration
	attempts map[string][]time.Time // by the node's id

	// These are from the last observation of this term, by server id.
	last     map[string]cluster.Status
	fitSince map[string]time.Time
}

func newPreference(ids []string, fitFor time.Duration) preference {
	return preference{ids: ids, fitFor: fitFor, attempts: map[string][]time.Time{}}
}

// beginTerm forgets the observations, because nobody has continued them.
func (p *preference) beginTerm() { p.last, p.fitSince = nil, nil }

// successor returns the node that should lead from now on, or nil. A result counts as an attempt, whether or not the
// transfer succeeds, because Raft rejects writes during each.
func (p *preference) successor(o observation) *cluster.ServerStatus {
	p.observe(o)
	// The next leader would begin a follower's snapshot again.
	if o.busy || slices.ContainsFunc(o.servers, func(s cluster.ServerStatus) bool { return s.Install != nil }) {
		return nil
	}
	for _, id := range p.ids {
		for _, s := range o.servers {
			since, fit := p.fitSince[s.ServerID]
			if s.Name == id && fit && o.at.Sub(since) >= p.fitFor && !p.pauses(id, o.at) {
				p.attempts[id] = append(p.attempts[id], o.at)
				return &s
			}
		}
	}
	return nil
}

// observe notes since when each server has been fit. A server is not fit if its disk would make it hand leadership on.
func (p *preference) observe(o observation) {
	last, fitSince := map[string]cluster.Status{}, map[string]time.Time{}
	for _, s := range o.servers {
		last[s.ServerID] = s.Status
		if !s.Answered || !slices.Contains(o.equals, s.ServerID) || s.DiskFull || p.isSlow(s, o.servers) {
			continue
		}
		fitSince[s.ServerID] = o.at
		if since, ok := p.fitSince[s.ServerID]; ok && s.Run == p.last[s.ServerID].Run {
			fitSince[s.ServerID] = since
		}
	}
	p.last, p.fitSince = last, fitSince
}

// isSlow reports whether s has written slowly since the last observation, and another voter much faster.
func (p *preference) isSlow(s cluster.ServerStatus, servers []cluster.ServerStatus) bool {
	own := meanWrite(p.last[s.ServerID], s.Status)
	return own >= slowWrite && slices.ContainsFunc(servers, func(other cluster.ServerStatus) bool {
		mean := meanWrite(p.last[other.ServerID], other.Status)
		return other.Voter && mean > 0 && own >= muchFaster*mean
	})
}

// pauses reports whether the last attempt with a node is too recent for another.
func (p *preference) pauses(id string, now time.Time) bool {
	recent := slices.DeleteFunc(p.attempts[id], func(t time.Time) bool { return now.Sub(t) >= attemptsMemory })
	p.attempts[id] = recent
	n := len(recent)
	return n > 0 && now.Sub(recent[n-1]) < p.fitFor<<(2*n)
}

// preferLeaders returns leadership to the preferred leaders, until ctx ends with the term.
func (j *Jobs) preferLeaders(ctx context.Context) {
	j.preferring.Lock()
	defer j.preferring.Unlock()
	c, p := j.cfg.Cluster, &j.preference
	period := c.Timing().Stabilize
	p.beginTerm()
	for wait.For(ctx, wait.UntilTick(period)) {
		ids := j.store.Settings().PreferredLeaderIDs()
		if !slices.Equal(ids, p.ids) {
			*p = newPreference(ids, fitPeriods*period)
		}
		if leader, _ := c.Leader(); len(ids) == 0 || slices.Contains(ids, leader.ID) {
			continue
		}
		next := p.successor(observation{servers: c.Statuses(ctx), equals: c.Equals(ctx), busy: j.isBusy(), at: time.Now()})
		if next != nil {
			j.cfg.Logger.Info("transferring leadership to a preferred leader", "to", next.Name,
				"attempts_in_a_day", len(p.attempts[next.Name]))
			j.transfer(next)
		}
	}
}

// isBusy reports whether a restore, a rolling restore or the switch of a standby is in progress.
func (j *Jobs) isBusy() bool {
	restores, phase := j.cfg.FSM.Restores(), j.cfg.FSM.StandbyPhase()
	return restores.InFlight || restores.Rolling != nil || phase != kv.StandbyNone && phase != kv.StandbyFollowing
}
