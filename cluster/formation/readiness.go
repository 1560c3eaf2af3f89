package formation

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/settkv/sett/cluster/gossip"
	"github.com/settkv/sett/internal/roster"
)

// rejection is a reason why this node stays out of a cluster, with the time of its last arrival.
type rejection struct {
	reason string
	at     time.Time
}

// rejectionShownFor is how long the readiness check shows a leader's rejection after its last arrival.
const rejectionShownFor = 30 * time.Second

// maxReasonBytes bounds the reason of a leader's rejection.
const maxReasonBytes = 1024

// NoteRejection records why a leader does not accept this node.
func (f *Formation) NoteRejection(reason string) {
	reason = reason[:min(len(reason), maxReasonBytes)]
	f.rejection.Store(&rejection{reason: reason, at: time.Now()})
	if f.warn.Allow("refused") {
		f.log.Warn("the cluster does not accept this node", "why", reason)
	}
}

// Readiness reports whether this node is a member, and otherwise what it waits for.
func (f *Formation) Readiness() (ok bool, detail string) {
	d := f.state.load()
	if d.Removed {
		return false, "this node was removed from cluster " + d.ClusterID +
			"; it comes back when an administrator adds it: " + f.joinCommand()
	}
	if why := f.Displaced(); why != "" {
		return false, why
	}
	isSelf := func(s roster.Server) bool { return s.ID == f.cfg.ServerID }
	if d.ClusterID != "" && slices.ContainsFunc(f.cfg.Consensus.Configuration(), isSelf) {
		return true, ""
	}
	if r := f.rejection.Load(); r != nil && time.Since(r.at) < rejectionShownFor {
		return false, "the cluster does not accept this node: " + r.reason
	}
	if d.ClusterID != "" {
		return false, "this node belongs to cluster " + d.ClusterID + " and waits for its leader" + ifLeaderless
	}
	if p, formed := f.view().formed(); formed && d.Promise == nil {
		return false, cmp.Or(f.whyNotNamed(p), f.whyNotAdded(p))
	}
	if s := f.detail(); s != "" {
		return false, s + f.joinFailures() + f.whyApart()
	}
	if len(f.cfg.Join) > 0 {
		return false, f.whyNoCluster() + f.whyApart()
	}
	return false, "no setting leads to a cluster: run sett init " + f.cfg.HTTPAddr + " to form a new one, " +
		"start it with join, or send to a member of a running cluster: " + f.joinCommand() +
		". If this node had data before, its volume is missing: mount it, because sett init would form a new, empty cluster"
}

// detail describes, for the readiness check, why formation is not complete. It is "" if the node waits for an order.
func (f *Formation) detail() string {
	p, v := f.state.load().Promise, f.view()
	f.mu.Lock()
	defer f.mu.Unlock()
	m, own := f.machine, f.Origin()
	switch {
	case p != nil && p.Proposer != m.self.ID:
		return "this node " + p.advice()
	case p != nil:
		return "this node proposes the first configuration, and waits for promises" + m.whyNotAgreed()
	case m.expect == 0:
		return ""
	case own.Known() && !slices.Contains(own.Newest(f.gossip.Alive()).Voters, own.Member):
		return "this node " + RemovedFromEtcd(own.Member)
	}
	text := "waiting to form a cluster"
	founders, why := m.choose(v, 1)
	if why != "" {
		text += "; " + why
	}
	for _, x := range v.peers {
		if slices.Contains(founders, founderOf(x)) {
			text += "; " + x.Name + " takes part"
		} else if why := m.whyNotCounted(x); why != "" {
			text += "; " + x.Name + " " + why
		}
	}
	return text + m.whyNotAgreed()
}

// advice continues a sentence about a node that holds p, with the remedy.
func (p *Promise) advice() string {
	x := p.proposer()
	return fmt.Sprintf("has promised itself to a first configuration of %s (server %s, http %s) and waits for it: "+
		"bring that node back; if it is lost for good, stop every node that says this, delete their data directories "+
		"(they hold no data yet) and start them again", x.Name, x.ID, x.HTTPAddr)
}

// joinFailures returns a sentence about the addresses that led to no other node, or "" if there are none.
func (f *Formation) joinFailures() string {
	failures := f.gossip.JoinFailures()
	if failures == "" && f.gossip.JoinList().OnlySelf() && len(f.gossip.Alive()) == 0 && f.cfg.BootstrapExpect != 1 {
		return ". The setting join names no other node"
	}
	return failures
}

// whyNoCluster returns why a node that only joins has found no cluster.
func (f *Formation) whyNoCluster() string {
	text := "no member of a cluster responds at " + strings.Join(f.cfg.Join, ", ") + " yet; retrying"
	for _, p := range f.view().peers {
		text += "; " + p.Name + " has no cluster either"
		if p.Expect > 0 {
			text += fmt.Sprintf(", and has bootstrap-expect %d", p.Expect)
		}
	}
	return text + f.joinFailures() + f.howToInit()
}

// whyNotAdded returns why this node is no member of the cluster of p yet.
func (f *Formation) whyNotAdded(p gossip.Sighting) string {
	text := "this node sees cluster " + p.ClusterID + " (" + p.Name + ") and waits for its leader to add it"
	if why := f.gossip.WhyUnreachableBy(p); why != "" {
		return text + ", but this node " + why
	}
	if f.TakingOver() && p.Takeover {
		return text + ifLeaderless + ". If it has none and has never served clients, stop " + p.Name +
			", and start it with an empty data directory once the other members serve"
	}
	return text + ifLeaderless
}

// whyNotNamed returns why this node does not enter the cluster of p, or "" if it would.
func (f *Formation) whyNotNamed(p gossip.Sighting) string {
	if f.cfg.StandsIn || f.gossip.HasNamed(p.ClusterID) || f.isListedBy(p.ClusterID) && !f.Meta().Waits {
		return ""
	}
	text := "this node sees cluster " + p.ClusterID + " (" + p.Name + "), to which its join does not lead. " +
		"To make it a member, name a member in join, or send to that cluster: " + f.joinCommand() + ". For a new cluster, "
	if absent := f.gossip.JoinList().Absent; len(absent) > 0 {
		text += "start " + strings.Join(absent, ", ") + ", or "
	}
	return text + "remove this node's address from the members and the join of that one, and start this node again"
}

// howToInit returns what a node with join and without bootstrap-expect waits for.
func (f *Formation) howToInit() string {
	if f.cfg.StandsIn {
		return ""
	}
	where := f.cfg.HTTPAddr
	if f.cfg.Nonvoter {
		where = "with the address of a voter"
	}
	if f.cfg.Secure {
		where = "--cluster-secret-file FILE " + where
	}
	return fmt.Sprintf(". To form a new, empty cluster, start all nodes and run sett init %s", where)
}

// ifLeaderless is the advice for a node that waits for the leader of a cluster that may have none.
const ifLeaderless = "; if this lasts, ask a member with sett status whether the cluster has a leader"

// joinCommand returns the command with which an administrator adds this node.
func (f *Formation) joinCommand() string {
	cmd := "sett join --id " + f.cfg.Name + " --raft-addr " + f.cfg.RaftAddr + " --http-addr " + f.cfg.HTTPAddr
	if f.cfg.Nonvoter {
		cmd += " --nonvoter"
	}
	return cmd
}
