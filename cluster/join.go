package cluster

import (
	"context"
	"net/netip"
	"slices"
	"time"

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

// missing returns the known gossip addresses at which gossip sees no node. It includes all that have a host name.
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
	targets, err := g.resolve(ctx, addr)
	if ctx.Err() != nil {
		return
	}
	if err != nil && g.c.warn.Allow("resolve "+addr) {
		g.c.log.Warn("waiting for a name in join to resolve", "addr", addr, "error", err)
	}
	if err != nil || slices.ContainsFunc(targets, g.seesAt) {
		g.c.noteJoin(addr, err)
	}
	for _, to := range targets {
		if g.seesAt(to) {
			continue
		}
		j.start(to, func() {
			_, err := g.list().Join([]string{to})
			g.c.noteJoin(addr, err)
			if err != nil && !g.warnOfSecret(err.Error(), addr) && j.worthWarning(addr, targets) {
				g.c.log.Warn("can't reach gossip address; retrying", "addr", addr, "tried", to, "error", rootCause(err))
			}
		})
	}
}

// worthWarning reports whether to log a failure at addr, which resolves to targets. A stored address that no server has any
// more is not worth it.
func (j *joiner) worthWarning(addr string, targets []string) bool {
	g := j.g
	return time.Now().After(j.quietUntil) && !slices.ContainsFunc(targets, g.seesAt) &&
		(slices.Contains(g.c.cfg.Join, addr) || !g.complete()) && g.c.warn.Allow("join "+addr)
}

// resolve returns addr with each IP address of its host. It leaves an address without a port to memberlist.
func (g *gossip) resolve(ctx context.Context, addr string) ([]string, error) {
	host, port, err := splitAddr(addr)
	if err != nil {
		return []string{addr}, nil //nolint:nilerr // memberlist adds its own port, or reports the error
	}
	ips, err := g.lookup(ctx, host)
	targets := make([]string, len(ips))
	for i, ip := range ips {
		targets[i] = netip.AddrPortFrom(ip, port).String()
	}
	return targets, err
}
