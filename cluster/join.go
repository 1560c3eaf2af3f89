package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/settkv/sett/internal/base/signpost"
	"github.com/settkv/sett/kv"
)

// addSeeds adds gossip addresses that runJoin tries.
func (g *gossip) addSeeds(addrs []string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, a := range addrs {
		if a != "" && len(g.seeds) < maxSeeds && !slices.Contains(g.seeds, a) {
			g.seeds = append(g.seeds, a)
		}
	}
	signal(g.lost)
}

// missing returns the known addresses at which gossip sees no node. It includes all names, URLs and other ports.
func (g *gossip) missing() []string {
	all := slices.Concat(g.c.cfg.Join, g.c.state.load().Seeds)
	if g.c.ClusterID() != "" {
		for _, r := range g.c.cfg.Directory.Records() {
			if !r.Removed && r.ServerID != g.c.cfg.ServerID {
				all = append(all, r.GossipAddr)
			}
		}
	}
	g.mu.RLock()
	all = append(all, g.seeds...)
	g.mu.RUnlock()
	slices.Sort(all)
	return slices.DeleteFunc(slices.Compact(all), func(a string) bool {
		return a == "" || a == g.c.cfg.GossipAddr || a == g.c.cfg.GossipAdvertise || g.seesAt(a)
	})
}

// seesAt reports whether gossip sees a node at addr, including this one.
func (g *gossip) seesAt(addr string) bool {
	g.mu.RLock()
	defer g.mu.RUnlock()
	for _, p := range g.peers {
		if p.GossipAddr == addr {
			return true
		}
	}
	return addr == g.addr
}

// complete reports whether this node has a configuration, and gossip sees all other servers of it.
func (g *gossip) complete() bool {
	servers := g.c.cfg.Consensus.Configuration()
	return len(servers) > 0 && !slices.ContainsFunc(servers, func(s kv.Server) bool {
		_, seen := g.peer(s.ID)
		return !seen && s.ID != g.c.cfg.ServerID
	})
}

// runJoin keeps trying the addresses at which gossip sees no node. So a node that starts before the others finds them later,
// and gossip recovers after a network partition. While a server is missing, it tries about once a second.
func (g *gossip) runJoin(ctx context.Context) {
	t := &g.c.cfg.Timing
	j := &joiner{g: g, quietUntil: time.Now().Add(t.JoinMax / 4)}
	defer j.wg.Wait()
	for pause := t.JoinMin; ; pause *= 2 {
		for _, addr := range g.missing() {
			j.start("resolve "+addr, func() { j.reach(ctx, addr) })
		}
		j.logWait()
		pause = min(pause, t.JoinMax)
		if !g.complete() {
			pause = min(pause, 4*t.JoinMin)
		}
		select {
		case <-ctx.Done():
			return
		case <-g.lost:
			pause = t.JoinMin
		case <-time.After(jitter(pause)):
		}
	}
}

// joiner runs the attempts of runJoin at the same time, because each one at an abandoned address takes seconds.
type joiner struct {
	g *gossip
	// quietUntil ends the time in which failures are normal, because servers start at about the same time.
	quietUntil time.Time
	tasks
}

// reach resolves addr, and joins the nodes at those of its addresses at which gossip sees none.
func (j *joiner) reach(ctx context.Context, addr string) {
	g := j.g
	hosts, err := g.resolve(ctx, addr)
	if ctx.Err() != nil {
		return
	}
	if err != nil && g.c.warn.Allow("resolve "+addr) {
		g.c.log.Warn("waiting for a name in join to resolve", "addr", addr, "error", err)
	}
	g.c.joins.resolved(addr, hosts, err)
	for _, host := range hosts {
		// An address may lead to another node each time, as that of a load balancer does.
		if last := g.c.joins.last(addr, host.Host); g.seesAt(last.gossipAddr) && g.complete() {
			continue
		}
		j.start(addr+" "+host.Host, func() {
			result := j.attempt(ctx, addr, host)
			g.c.joins.note(addr, result)
			if result.failed() && ctx.Err() == nil {
				j.warn(addr, result)
			}
		})
	}
}

// attempt joins the node at host, which is a result of resolving addr.
func (j *joiner) attempt(ctx context.Context, addr string, host signpost.Address) joinResult {
	g := j.g
	result := joinResult{ip: host.Host}
	if !slices.Contains(g.c.cfg.Join, addr) { // the cluster stores only gossip addresses
		result.err = host.Try(g.exchange)
		return result
	}
	result.err = host.Try(func(to string) error {
		gossipAddr, err := g.meet(ctx, to)
		if err != nil {
			return err
		}
		result.gossipAddr = gossipAddr
		if gossipAddr == g.address() {
			return signpost.ErrSelf
		}
		return nil
	})
	return result
}

// warn logs a failure at addr. It leaves out a stored address that no server has any more, and a name that also leads
// to a node.
func (j *joiner) warn(addr string, r joinResult) {
	g := j.g
	if g.warnOfSecret(r.err.Error(), r.ip) || time.Now().Before(j.quietUntil) || g.c.joins.reached(addr) {
		return
	}
	if (slices.Contains(g.c.cfg.Join, addr) || !g.complete()) && g.c.warn.Allow("join "+addr) {
		g.c.log.Warn("can't reach a node; retrying", "addr", addr, "tried", r.ip, "error", joinCause(r.err))
	}
}

// logWait logs why this node has no cluster yet.
func (j *joiner) logWait() {
	c := j.g.c
	if c.ClusterID() == "" && time.Now().After(j.quietUntil) && c.warn.Allow("no cluster") {
		_, why := c.readiness()
		c.log.Info("this node has no cluster yet", "why", why)
	}
}
