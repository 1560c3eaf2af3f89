package cluster

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/settkv/sett/cluster/peer"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/kv"
)

// Roster returns the servers and the unstarted members as this node knows them, ordered by number. It asks no other node.
// A server that an operator chose as a voter is no learner, even while it catches up.
func (c *Cluster) Roster() []roster.Entry {
	var out []roster.Entry
	servers := c.cfg.Consensus.Configuration()
	for _, s := range servers {
		r := c.describe(s.ID)
		addr := cmp.Or(c.Target(s.ID).Addr, s.Addr)
		e := roster.Entry{ListedMember: r.Listed(), ServerID: s.ID, RaftAddr: addr, EtcdURL: r.EtcdURL}
		e.Name, e.Learner = cmp.Or(e.Name, s.ID), isLearner(s, r)
		out = append(out, e)
	}
	for _, r := range unstarted(c.cfg.Directory.Records(), servers) {
		out = append(out, roster.Entry{ListedMember: r.Listed(), ServerID: r.ServerID})
	}
	slices.SortFunc(out, func(a, b roster.Entry) int { return cmp.Compare(a.Number, b.Number) })
	return out
}

func isLearner(s roster.Server, r roster.MemberRecord) bool { return !s.Voter && !r.ChosenVoter() }

// Unstarted returns the members that were added and have not started. One without a name has its server id as ID.
func (c *Cluster) Unstarted() []kv.Member {
	var out []kv.Member
	for _, r := range c.unstarted() {
		first, _, _ := strings.Cut(r.PeerURLs, ",")
		out = append(out, kv.Member{
			ID: cmp.Or(r.ID, r.ServerID), ServerID: r.ServerID, RaftAddr: peer.AddrOf(first), State: kv.StateUnstarted,
			LastContactMS: -1,
		})
	}
	return out
}

// ChangeRoster changes the member with a number; leader only. A repeated addition succeeds. The Reason of an error names
// the rule that refused the change. A leader that removes itself behaves as in RemoveMember.
func (a Admin) ChangeRoster(ctx context.Context, change roster.Change) error {
	c := a.c
	if err := change.Check(); err != nil {
		return err
	}
	w, err := a.lockChange(ctx)
	if err != nil {
		return err
	}
	r, found := w.byNumber(change.Member.Number)
	if found && change.Action == roster.Remove {
		c.unlockChange() // RemoveMember takes the lock, and waits for the voters without it
		return a.removeNumber(ctx, w, r)
	}
	defer c.unlockChange()
	switch {
	case change.Action == roster.Add && found:
		return nil
	case change.Action == roster.Add:
		return c.addUnstarted(ctx, w, change.Member)
	case !found:
		return kv.NotApplied(kv.CodeNotFound, "no member has the id %x", change.Member.Number).Because(kv.ReasonNoMember)
	case change.Action == roster.Update:
		r.PeerURLs = strings.Join(change.Member.PeerURLs, ",")
		return c.admitNow(ctx, w, applicant{via: viaRosterUpdate, record: r})
	case change.Action == roster.Promote:
		return c.promoteLearner(ctx, w, r)
	}
	return kv.NotApplied(kv.CodeInvalidArgument, "unknown change %+.32q of a member; run the same version of sett on all nodes", change.Action)
}

func (c *Cluster) addUnstarted(ctx context.Context, w *world, m roster.ListedMember) error {
	r := unstartedRecord(m)
	if err := c.admitNow(ctx, w, applicant{via: viaRosterAdd, record: r}); err != nil {
		return err
	}
	c.log.Info("a member was added, and waits for its node", "server", r.ServerID, "peer_urls", r.PeerURLs, "learner", r.Learner)
	return nil
}

func (c *Cluster) promoteLearner(ctx context.Context, w *world, r roster.MemberRecord) error {
	s, started := w.server(r.ServerID)
	if !isLearner(s, r) && !r.Learner { // a voter whose record says otherwise had an incomplete promotion
		return kv.NotApplied(kv.CodeConflict, "member %x is not a learner", r.Listed().Number).Because(kv.ReasonNotLearner)
	}
	if started {
		if done, err := c.promoteServer(ctx, w, s); done || err != nil && !errors.Is(err, kv.ErrConflict) {
			return err
		}
	}
	return kv.NotApplied(kv.CodeConflict, "member %x has not caught up yet; try again", r.Listed().Number).Because(kv.ReasonLearnerBehind)
}

func (a Admin) removeNumber(ctx context.Context, w *world, r roster.MemberRecord) error {
	s, _ := w.server(r.ServerID)
	if others, _ := w.voters(s.ID); s.Voter && others == 0 {
		return kv.NotApplied(kv.CodeConflict, "%s is the last voter; there would be no cluster left", r.ID).Because(kv.ReasonLastVoter)
	}
	if s.Voter && w.live(s.ID) {
		if err := w.checkSteady(s.ID); err != nil {
			return err
		}
	}
	err := a.RemoveMember(ctx, r.ServerID, false)
	if e, ok := errors.AsType[*kv.Error](err); ok && e.Hint == kv.HintForce {
		return e.Because(kv.ReasonUnsteady)
	}
	if errors.Is(err, kv.ErrNotFound) { // a node has taken over the record meanwhile
		return kv.NotApplied(kv.CodeNotReady, "member %x is starting; try again", r.Number)
	}
	return err
}

// checkSteady returns an error unless gossip has seen a quorum of the voters for Config.SteadyFor. It does not count the server except.
func (w *world) checkSteady(except string) error {
	steady := 0
	for _, s := range w.servers {
		if s.Voter && s.ID != except && (s.ID == w.self || w.presence[s.ID] >= w.steadyFor) {
			steady++
		}
	}
	if total, _ := w.voters(except); steady < quorum(total) {
		return kv.NotApplied(kv.CodeConflict, "only %d of %d voters have been connected for %s; try again",
			steady, total, w.steadyFor).Because(kv.ReasonUnsteady)
	}
	return nil
}
