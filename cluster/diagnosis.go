package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/peer"
)

// finding describes the node that responds at the Raft address of a server.
type finding struct {
	name  string
	voter bool
	// up is true if the server itself responded, as a member of this cluster.
	up bool
	// led is true if it has also had a leader lately, and is not left behind. It is false for the examining server.
	led bool
	// leftBehind is true if that server has seen a successor of this cluster.
	leftBehind bool
	// cause and remedy are for people. cause is a clause that begins with the name.
	cause, remedy string
	// cluster is the id of the node's cluster, if that is another one.
	cluster string
	// recovered is true if the server itself has moved to that cluster, which only sett node recover does.
	recovered bool
	// seceded is kv.NodeReport.Seceded.
	seceded bool
	// keptOut is set for the examining server if another process runs or ran in its place. It has the remedy.
	keptOut string
}

const (
	// diagnoseEvery is the pause between two examinations of the voters, in steps of the reconciler.
	diagnoseEvery = 2

	// leftBehind is the remedy for a node whose cluster has been replaced. Old voters that are started again would continue
	// the old cluster beside the new one.
	leftBehind = "stop this node, move its data directory away and start it without bootstrap-expect, so that it joins the new cluster; " +
		"don't start other nodes with their old data, or two clusters will accept writes"
	startIt    = "start it if it has stopped; otherwise check whether it is paused or cut off, and read its log"
	sameSecret = "give all nodes the same cluster-secret"
	// finishHandback is the remedy for a node that has missed the writes which etcd took on the other members.
	finishHandback = "etcd may have taken newer writes there, so stop all members, run sett handback on the remaining " +
		"ones, and start etcd on all of them before you start Sett again"
	// compareSecrets is less certain than sameSecret, because a proxy in front of a stopped node closes connections too.
	compareSecrets = "check that all nodes run and have the same cluster-secret, and read their logs"
	lastResort     = "Only if they are lost for good, see sett node recover --help"
)

// examine asks the node at the address of s who it is.
func (c *Cluster) examine(ctx context.Context, s kv.Server) finding {
	f := finding{name: c.nameOf(s.ID), voter: s.Voter, up: s.ID == c.cfg.ServerID}
	if f.up {
		f.keptOut = c.whyKeptOut()
		if twin := c.otherProcess(ctx, s.ID, c.cfg.RaftAddr, s.Addr); twin != nil { // also if no witness responds
			f.keptOut = twinText(twin)
		}
		return f
	}
	id, err := c.identify(ctx, c.Target(s.ID).Addr)
	say := func(remedy, format string, args ...any) finding {
		f.cause, f.remedy = f.name+" "+fmt.Sprintf(format, args...), remedy
		return f
	}
	switch {
	case errors.Is(err, peer.ErrOtherSecret), errors.Is(err, peer.ErrEncrypted), errors.Is(err, peer.ErrPlain):
		return say(sameSecret, "and %s don't have the same cluster-secret", c.cfg.Name)
	case err != nil && closedAtOnce(err): // the handshake ends so if only one of the two has a secret
		return say(compareSecrets, "closes the connections of %s, as a node with another cluster-secret does", c.cfg.Name)
	case errors.Is(err, context.DeadlineExceeded):
		return say(startIt, "does not respond to %s (timed out)", c.cfg.Name)
	case err != nil:
		return say(startIt, "does not respond to %s (%s)", c.cfg.Name, rootCause(err))
	case id.ClusterID != "" && id.ClusterID != c.ClusterID():
		f.cluster, f.recovered = id.ClusterID, id.ServerID == s.ID
		f.seceded = id.HasLeader && (f.recovered || id.ID == f.name)
		if f.recovered {
			return say("two clusters may accept writes, so stop the nodes of the one that you don't want, and let them join the other with empty data directories",
				"was made a new cluster (%s) by sett node recover", id.ClusterID)
		}
		return say("check the addresses of both clusters; if one replaces the other, stop the nodes of the old one",
			"is not at its address, where node %s of another cluster (%s) responds", id.ID, id.ClusterID)
	case id.ServerID == s.ID:
		f.up, f.led = true, (id.HasLeader || id.HadLeader) && !id.LeftBehind
		f.leftBehind = id.LeftBehind
		return say("ask again", "responds only at times")
	case id.ID == f.name && id.EtcdMember != 0:
		return say(finishHandback, "has the data of etcd again, as after sett handback")
	case id.ID == f.name:
		return say("mount the volume of "+f.name+" if that is missing, or wait until a leader replaces the old server", "runs without its data, so it can't vote")
	}
	return say(startIt, "is not at its address, where node %s responds", id.ID)
}

// closedAtOnce reports whether the other side accepted a connection and closed it without a response. Gossip's errors keep only the
// text of their cause.
func closedAtOnce(err error) bool {
	cause := rootCause(err)
	return strings.HasSuffix(cause, "EOF") || strings.Contains(cause, "reset by peer")
}

// diagnosis says why a member knows no leader.
type diagnosis struct {
	text string
	// replaced is true if a voter has been made a new cluster, so that waiting for a leader is pointless.
	replaced bool
}

// diagnose explains the findings about all servers of the configuration of a node without a leader.
func diagnose(findings []finding) diagnosis {
	var voters, up, refusing int
	var causes, remedies []string
	foreign, recovered := false, ""
	for _, f := range findings {
		if f.keptOut != "" {
			return diagnosis{text: f.keptOut}
		}
		if f.recovered {
			recovered = f.cause
		}
		foreign = foreign || f.cluster != ""
		if f.voter {
			voters++
		}
		switch {
		case f.voter && f.up:
			up++
		case f.cluster != "":
			causes = append(causes, f.cause)
		case f.voter:
			causes = append(causes, f.cause)
			if f.remedy == sameSecret || f.remedy == compareSecrets || f.remedy == finishHandback {
				refusing++
			}
			if f.remedy != startIt && !slices.Contains(remedies, "; "+f.remedy) {
				remedies = append(remedies, "; "+f.remedy)
			}
		}
	}
	if up >= quorum(voters) {
		return diagnosis{text: fmt.Sprintf("no leader is known, although %d of %d voters respond: wait for the election; "+
			"if this lasts, check that all voters reach each other, and read their logs", up, voters)}
	}
	if recovered != "" {
		return diagnosis{"no leader, because " + recovered + ", and this node still has the data of the old one: " + leftBehind, true}
	}
	text := fmt.Sprintf("no leader and no quorum: %d of %d voters respond, and %d are needed. %s. ", up, voters, quorum(voters), strings.Join(causes, "; "))
	if foreign {
		return diagnosis{text: text + "If that cluster was restored or recovered to replace this one, " + leftBehind + ". Otherwise correct the addresses"}
	}
	if up+refusing >= quorum(voters) { // a majority runs, and may have a leader: a recovery would make a second cluster
		return diagnosis{text: text + "Don't recover the cluster" + strings.Join(remedies, "")}
	}
	text += "Unless the cluster has been recovered or restored elsewhere, start or reconnect the missing voters"
	return diagnosis{text: text + strings.Join(remedies, "") + ". " + lastResort}
}

// runDiagnosis examines the other servers while this node is a member that knows no leader.
func (c *Cluster) runDiagnosis(ctx context.Context) {
	t := time.NewTicker(diagnoseEvery * c.cfg.Timing.Reconcile)
	defer t.Stop()
	for {
		changed := c.LeaderChanged()
		if c.cfg.Consensus.Leader() != "" {
			c.diagnosis.Store(nil)
			c.ledAt.Store(new(time.Now()))
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-t.C:
			c.Diagnose(ctx)
		}
	}
}

// Diagnose examines the other servers if this node is a member that knows no leader, and updates the result of WhyNoLeader.
// It takes at most ReportTimeout.
func (c *Cluster) Diagnose(ctx context.Context) {
	if c.cfg.Consensus.Leader() != "" || c.Removed() || !c.inConfiguration(c.cfg.ServerID) {
		c.diagnosis.Store(nil)
		return
	}
	ctx, cancel := context.WithTimeout(ctx, ReportTimeout)
	defer cancel()
	findings := forEachServer(ctx, c, c.examine)
	if errors.Is(ctx.Err(), context.Canceled) {
		return
	}
	slices.SortFunc(findings, func(a, b finding) int { return strings.Compare(a.name, b.name) })
	d := diagnose(findings)
	c.diagnosis.Store(&d)
	if d.replaced && c.warn.Allow("replaced") {
		c.log.Warn("this node's cluster has been replaced", "why", d.text)
	}
}

// WhyNoLeader returns the reason why this node knows no leader, with the remedy. replaced is true if another node has been
// recovered as a new cluster, so that no leader is to be expected.
func (c *Cluster) WhyNoLeader() (reason string, replaced bool) {
	if member, detail := c.readiness(); !member {
		return detail, false
	}
	if d := c.diagnosis.Load(); d != nil {
		return d.text, d.replaced
	}
	return "no leader is known or reachable; an election takes a few seconds, and needs a majority of the voters", false
}

// joinFailures returns a sentence about the addresses that led to no other node, or "" if there are none.
func (c *Cluster) joinFailures() string {
	missing := c.gossip.missing()
	failures := c.joins.failures(missing)
	pending := slices.ContainsFunc(missing, func(addr string) bool { return !c.joins.reached(addr) })
	if failures == "" && !pending && len(c.gossip.alive()) == 0 && c.cfg.BootstrapExpect != 1 {
		return ". The setting join names no other node"
	}
	return failures
}

// whyNoCluster returns why a node that only joins has found no cluster.
func (c *Cluster) whyNoCluster() string {
	text := "no member of a cluster responds at " + strings.Join(c.cfg.Join, ", ") + " yet; retrying"
	for _, p := range c.form.view().peers {
		text += "; " + p.Name + " has no cluster either"
		if p.Expect > 0 {
			text += fmt.Sprintf(", and has bootstrap-expect %d", p.Expect)
		}
	}
	return text + c.joinFailures() + c.howToInit()
}

// whyNotAdded returns why this node is no member of the cluster of p yet.
func (c *Cluster) whyNotAdded(p sighting) string {
	text := "this node sees cluster " + p.ClusterID + " (" + p.Name + ") and waits for its leader to add it"
	if own, found := find([]string{c.cfg.RaftAddr, c.GossipAddr()}, isLocal); found && !onThisMachine(p.GossipAddr) {
		return text + ", but this node " + onlyLocal(own)
	}
	if c.takingOver() && p.Takeover {
		return text + ifLeaderless + ". If it has none and has never served clients, stop " + p.Name +
			", and start it with an empty data directory once the other members serve"
	}
	return text + ifLeaderless
}

// rejectionShownFor is how long the readiness check shows a leader's rejection after its last arrival.
const rejectionShownFor = 30 * time.Second

// Ready reports whether this node is a member of a cluster. If not, the detail gives the
// reason and the remedy.
func (c *Cluster) Ready() []kv.Check {
	ok, detail := c.readiness()
	return []kv.Check{{Name: "membership", OK: ok, Detail: detail}}
}

// WhyNoCluster returns the sentence with which a node without a cluster rejects a request.
func (c *Cluster) WhyNoCluster() string {
	member, reason := c.membership()
	if member { // it has just joined
		reason, _ = c.WhyNoLeader()
	}
	return "this node belongs to no cluster yet: " + cmp.Or(reason, c.howToStart())
}

func (c *Cluster) readiness() (ok bool, detail string) {
	ok, detail = c.membership()
	if !ok && detail == "" {
		detail = "this node belongs to no cluster: " + c.howToStart()
	}
	return ok, detail
}

// membership reports whether this node is a member, and otherwise what it waits for. The detail is "" if the node's
// settings lead to no cluster.
func (c *Cluster) membership() (ok bool, detail string) {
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
		return false, cmp.Or(c.whyNotNamed(p), c.whyNotAdded(p))
	}
	if s := c.form.detail(); s != "" {
		return false, s + c.joinFailures() + c.whyApart()
	}
	if len(c.cfg.Join) > 0 {
		return false, c.whyNoCluster() + c.whyApart()
	}
	return false, ""
}

// howToStart returns the remedy for a node whose settings lead to no cluster.
func (c *Cluster) howToStart() string {
	return "run sett init " + c.cfg.HTTPAddr + " to form a new one, start it with join, " +
		"or send to a member of a running cluster: " + c.joinCommand() +
		". If this node had data before, its volume is missing: mount it, because sett init would form a new, empty cluster"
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
