package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/settkv/sett/cluster/gossip"
	"github.com/settkv/sett/cluster/peer"
	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// examination describes the node that responds at the Raft address of a server.
type examination struct {
	name  string
	voter bool
	// up is true if the server itself responded, as a member of this cluster.
	up bool
	// led is true if it has also had a leader lately, and is not left behind. It is false for the examining server.
	led bool
	// leftBehind is true if that server has seen a cluster that was recovered from this one.
	leftBehind bool
	// problem says why the server may not have responded to a call. silent is true if that is health.Silent.
	problem kv.Finding
	silent  bool
	// refuses is true if the node seems to run, but does not work with this one.
	refuses bool
	// cluster is the id of the node's cluster, if that is another one.
	cluster string
	// recovered is true if the server itself has moved to that cluster, which only sett node recover does.
	recovered bool
	// seceded is kv.NodeReport.Seceded.
	seceded bool
}

const (
	// diagnoseEvery is the pause between two examinations of the voters, in steps of the reconciler.
	diagnoseEvery = 2

	// leftBehind is the remedy for a node whose cluster has been replaced. Old voters that are started again would continue
	// the old cluster beside the new one.
	leftBehind = "stop this node, move its data directory away and start it without bootstrap-expect, so that it joins the new cluster; " +
		"don't start other nodes with their old data, or two clusters will accept writes"
	sameSecret = "give all nodes the same cluster-secret"
	lastResort = "Only if they are lost for good, see sett node recover --help"
)

// examine asks the node at the address of s who it is.
func (c *Cluster) examine(ctx context.Context, s roster.Server) examination {
	f := examination{name: c.nameOf(s.ID), voter: s.Voter, up: s.ID == c.cfg.ServerID}
	if f.up {
		return f
	}
	switch id, err := gossip.Identify[identity](ctx, c.gossip, c.Target(s.ID).Addr); {
	case errors.Is(err, peer.ErrOtherSecret), errors.Is(err, peer.ErrEncrypted), errors.Is(err, peer.ErrPlain):
		f.problem, f.refuses = health.OtherSecret.Of(f.name, c.cfg.Name), true
	case err != nil && peer.ClosedAtOnce(err): // the handshake ends so if only one of the two has a secret
		f.problem, f.refuses = health.ClosesConnections.Of(f.name, c.cfg.Name), true
	case errors.Is(err, context.DeadlineExceeded):
		f.problem, f.silent = health.Silent.Of(f.name, c.cfg.Name, "timed out"), true
	case err != nil:
		f.problem, f.silent = health.Silent.Of(f.name, c.cfg.Name, cmp.Or(peer.RootCause(err), "no cause is known")), true
	case id.ClusterID != "" && id.ClusterID != c.ClusterID():
		f.cluster, f.recovered = id.ClusterID, id.ServerID == s.ID
		f.seceded = id.HasLeader && (f.recovered || id.ID == f.name)
		f.problem = health.Displaced.Of(f.name, id.ID, id.ClusterID)
		if f.recovered {
			f.problem = health.Recovered.Of(f.name, id.ClusterID)
		}
	case id.ServerID == s.ID:
		f.up, f.led = true, (id.HasLeader || id.HadLeader) && !id.LeftBehind
		f.problem, f.leftBehind = health.Intermittent.Of(f.name), id.LeftBehind
	case id.ID == f.name && id.EtcdMember != 0:
		f.problem, f.refuses = health.HandedBack.Of(f.name), true
	case id.ID == f.name:
		f.problem = health.Emptied.Of(f.name)
	default:
		f.problem, f.silent = health.Silent.Of(f.name, c.cfg.Name, "node "+id.ID+" is at its address"), true
	}
	return f
}

// examineAll examines all servers, which takes at most Timing.Report.
func (c *Cluster) examineAll(ctx context.Context) []examination {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timing.Report)
	defer cancel()
	return forEachServer(ctx, c, c.examine)
}

// diagnosis says why a member knows no leader.
type diagnosis struct {
	text string
	// replaced is true if a voter has been made a new cluster, so that waiting for a leader is pointless.
	replaced bool
}

// diagnose explains the examinations of all servers of the configuration of a node without a leader.
func diagnose(servers []examination) diagnosis {
	var voters, up, refusing int
	var causes, remedies []string
	foreign, recovered := false, ""
	for _, f := range servers {
		if f.recovered {
			recovered = f.problem.Message
		}
		foreign = foreign || f.cluster != ""
		if f.voter {
			voters++
		}
		switch {
		case f.voter && f.up:
			up++
		case f.cluster != "":
			causes = append(causes, f.problem.Message)
		case f.voter:
			causes = append(causes, f.problem.Message)
			if f.refuses {
				refusing++
			}
			if !f.silent && !slices.Contains(remedies, "; "+f.problem.Remedy) {
				remedies = append(remedies, "; "+f.problem.Remedy)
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
	for wait.For(ctx, wait.UntilTick(diagnoseEvery*c.cfg.Timing.Reconcile)) {
		if c.cfg.Consensus.Leader() != "" {
			c.ledAt.Store(new(time.Now()))
		}
		c.Diagnose(ctx)
	}
}

// Diagnose examines the other servers if this node is a member that knows no leader, and updates the result of WhyNoLeader.
// It takes at most Timing.Report, and statusTimeout more on an only voter.
func (c *Cluster) Diagnose(ctx context.Context) {
	if c.cfg.Consensus.Leader() != "" || c.Removed() || !c.inConfiguration(c.cfg.ServerID) {
		c.diagnosis.Store(nil)
		return
	}
	servers := c.examineAll(ctx)
	if errors.Is(ctx.Err(), context.Canceled) {
		return
	}
	slices.SortFunc(servers, func(a, b examination) int { return strings.Compare(a.name, b.name) })
	d := diagnose(servers)
	if err := c.CheckOnlyVoter(ctx); err != nil {
		d.text = "no leader: " + err.Error()
	}
	c.diagnosis.Store(&d)
	if d.replaced && c.warn.Allow("replaced") {
		c.log.Warn("this node's cluster has been replaced", "why", d.text)
	}
}

// WhyNoLeader returns the reason why this node knows no leader, with the remedy. replaced is true if another node has been
// recovered as a new cluster, so that no leader is to be expected.
func (c *Cluster) WhyNoLeader() (reason string, replaced bool) {
	if member, detail := c.form.Readiness(); !member {
		return detail, false
	}
	if d := c.diagnosis.Load(); d != nil {
		return d.text, d.replaced
	}
	return "no leader is known or reachable; an election takes a few seconds, and needs a majority of the voters", false
}

// Ready reports whether this node is a member of a cluster. If not, the detail gives the
// reason and the remedy.
func (c *Cluster) Ready() []kv.Check {
	ok, detail := c.form.Readiness()
	return []kv.Check{health.NoMember.Unless(ok, detail)}
}

// WhyNoCluster returns the sentence with which a node without a cluster rejects a request.
func (c *Cluster) WhyNoCluster() string {
	reason, _ := c.WhyNoLeader()
	return "this node belongs to no cluster yet: " + reason
}
