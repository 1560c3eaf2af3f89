package formation

import (
	"context"
	"slices"
	"time"

	"github.com/settkv/sett/internal/network"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// Init makes one attempt to form a cluster of the nodes in join, with this node as the proposer. It needs all of them,
// or the given number of voters if that is not 0. formed is false if the node has a cluster already.
//
// The error matches kv.ErrNotReady if a later attempt may succeed. After any error, the attempt can form no cluster.
func (f *Formation) Init(ctx context.Context, nodes int) (formed bool, err error) {
	if f.state.Removed() {
		_, why := f.Readiness()
		return false, kv.NotApplied(kv.CodeConflict, "%s", why)
	}
	if f.state.ClusterID() != "" {
		return false, nil
	}
	if !wait.For(ctx, f.cfg.ReserveWait-time.Since(f.opened)) {
		return false, notYet("%s has just started, and may have the address of a member", f.cfg.Name)
	}
	if err := f.checkInit(nodes); err != nil {
		return false, err
	}
	id, err := f.order(nodes)
	if err != nil {
		return false, err
	}
	for p := f.state.load().Promise; p != nil && p.ClusterID == id; p = f.state.load().Promise {
		if !wait.For(ctx, f.cfg.Timing.Formation/4) {
			break
		}
	}
	if failures := f.withdraw(id); f.state.ClusterID() != id {
		return false, notYet("not all nodes have agreed to form a cluster%s", failures)
	}
	return true, nil
}

func notYet(format string, args ...any) error { return kv.NotApplied(kv.CodeNotReady, format, args...) }

// checkInit returns an error if this node's settings or an existing cluster forbid a proposal.
func (f *Formation) checkInit(nodes int) error {
	v := f.view()
	switch _, formed := v.formed(); {
	case formed || f.state.Named() || f.cfg.BootstrapExpect > 0 || f.cfg.StandsIn:
		_, why := f.Readiness()
		return notYet("%s", why)
	case f.cfg.Nonvoter:
		return kv.NotApplied(kv.CodeConflict, "%s is a nonvoter, and forms no cluster: name a voter", f.cfg.Name)
	case nodes == 0 && v.join.OnlySelf() && (len(f.cfg.Join) > 1 || slices.ContainsFunc(f.cfg.Join, mayGrow)):
		return notYet("join leads only to %s so far, which advertises %s; list all voters there and give each its own "+
			"address, or give their number as in sett init --nodes 1", f.cfg.Name, f.cfg.RaftAddr)
	}
	return nil
}

// mayGrow reports whether an address has a name, to which DNS may add nodes.
func mayGrow(addr string) bool {
	named, _ := network.ParseAddress(addr) // it has led to this node, so it is valid
	return network.IsName(named.Host)
}

// order starts a proposal, and returns its cluster id.
func (f *Formation) order(nodes int) (clusterID string, err error) {
	defer wait.Signal(f.wake)
	defer f.changed(f.state.load())
	f.mu.Lock()
	defer f.mu.Unlock()
	why, err := f.machine.order(time.Now(), f.view(), nodes)
	if why != "" {
		return "", notYet("%s%s", why, f.gossip.JoinFailures())
	}
	return f.machine.ordered, err
}

// withdraw ends the order of a proposal, and returns the reasons of the founders that have not promised.
func (f *Formation) withdraw(clusterID string) (failures string) {
	defer wait.Signal(f.wake)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.machine.withdraw(clusterID)
	return f.machine.whyNotAgreed()
}
