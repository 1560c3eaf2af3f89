package cluster

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/settkv/sett/internal/base/signpost"
	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/kv"
)

// Init makes one attempt to form a cluster of the nodes in join, with this node as the proposer. It needs all of them,
// or the given number of voters if that is not 0. formed is false if the node has a cluster already.
//
// The error matches kv.ErrNotReady if a later attempt may succeed. After any error, the attempt can form no cluster.
func (c *Cluster) Init(ctx context.Context, nodes int) (formed bool, err error) {
	if c.Removed() {
		_, why := c.membership()
		return false, kv.NotApplied(kv.CodeConflict, "%s", why)
	}
	if c.ClusterID() != "" {
		return false, nil
	}
	if !sleep.For(ctx, reserveWait) { // the node may have just started at the address of a member
		return false, kv.NotApplied(kv.CodeTimeout, "the request has ended before the formation began")
	}
	if err := c.checkInit(nodes); err != nil {
		return false, err
	}
	id, err := c.form.order(nodes)
	if err != nil {
		return false, err
	}
	for p := c.state.load().Promise; p != nil && p.ClusterID == id; p = c.state.load().Promise {
		if !sleep.For(ctx, c.cfg.Timing.Formation/4) {
			break
		}
	}
	if failures := c.form.withdraw(id); c.ClusterID() != id {
		return false, notYet("not all nodes have agreed to form a cluster%s", failures)
	}
	return true, nil
}

func notYet(format string, args ...any) error { return kv.NotApplied(kv.CodeNotReady, format, args...) }

// checkInit returns an error if this node's settings or an existing cluster forbid a proposal.
func (c *Cluster) checkInit(nodes int) error {
	v := c.form.view()
	_, formed := v.formed()
	switch claim := c.form.claim.Load(); {
	case claim != nil && v.join.onlySelf() && !formed: // no absent node would stop it while that cluster is down
		return notYet("%s; for a new cluster, stop the nodes of that one, and start this node again", claim)
	case formed || c.state.Named() || c.cfg.BootstrapExpect > 0 || c.standsIn():
		_, why := c.readiness()
		return notYet("%s", why)
	case c.cfg.Nonvoter:
		return kv.NotApplied(kv.CodeConflict, "%s is a nonvoter, and forms no cluster: name a voter", c.cfg.Name)
	case nodes == 0 && v.join.onlySelf() && slices.ContainsFunc(c.cfg.Join, mayGrow):
		return notYet("join leads only to %s so far; list all voters there, or give their number as in "+
			"sett init --nodes 1", c.cfg.Name)
	}
	return nil
}

// mayGrow reports whether an address has a name, to which DNS may add nodes.
func mayGrow(addr string) bool {
	named, _ := signpost.Parse(addr) // it has led to this node, so it is valid
	_, err := netip.ParseAddr(named.Host)
	return err != nil && !signpost.IsLoopback(named.Host)
}

// order starts a proposal, and returns its cluster id.
func (f *bootstrapper) order(nodes int) (clusterID string, err error) {
	defer signal(f.wake)
	defer f.changed(f.c.state.load())
	f.mu.Lock()
	defer f.mu.Unlock()
	why, err := f.machine.order(f.view(), nodes)
	if why != "" {
		return "", notYet("%s%s", why, f.c.joins.failures(f.c.gossip.missing()))
	}
	return f.machine.ordered, err
}

// withdraw ends the order of a proposal, and returns the reasons of the founders that have not promised.
func (f *bootstrapper) withdraw(clusterID string) (failures string) {
	defer signal(f.wake)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.machine.withdraw(clusterID)
	var list []string
	for id, why := range f.machine.failures {
		list = append(list, "; "+f.c.nameOf(id)+": "+why)
	}
	slices.Sort(list)
	return strings.Join(list, "")
}

// howToInit returns what a node with join and without bootstrap-expect waits for.
func (c *Cluster) howToInit() string {
	if c.standsIn() {
		return ""
	}
	where := c.cfg.HTTPAddr
	if c.cfg.Nonvoter {
		where = "with the address of a voter"
	}
	if c.cfg.Secure {
		where = "--cluster-secret-file FILE " + where
	}
	return fmt.Sprintf(". To form a new, empty cluster, start all nodes and run sett init %s", where)
}
