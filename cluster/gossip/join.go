package gossip

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/settkv/sett/cluster/peer"
	"github.com/settkv/sett/internal/network"
	"github.com/settkv/sett/internal/wait"
)

// MaxSeeds bounds the gossip addresses that a node takes from others.
const MaxSeeds = 16

// AddSeeds adds gossip addresses that runJoin tries.
func (g *Gossip) AddSeeds(addrs []string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, a := range addrs {
		if a != "" && len(g.seeds) < MaxSeeds && !slices.Contains(g.seeds, a) {
			g.seeds = append(g.seeds, a)
		}
	}
	wait.Signal(g.lost)
}

// missing returns the known addresses at which gossip sees no node. It includes all names, URLs and other ports.
func (g *Gossip) missing() []string {
	all := slices.Concat(g.cfg.Join, g.cfg.Stored())
	g.mu.RLock()
	all = append(all, g.seeds...)
	g.mu.RUnlock()
	slices.Sort(all)
	return slices.DeleteFunc(slices.Compact(all), func(a string) bool {
		return a == "" || a == g.cfg.GossipAddr || a == g.cfg.GossipAdvertise || g.seesAt(a)
	})
}

// seesAt reports whether gossip sees a node at addr, including this one.
func (g *Gossip) seesAt(addr string) bool {
	g.mu.RLock()
	defer g.mu.RUnlock()
	for _, p := range g.peers {
		if p.GossipAddr == addr {
			return true
		}
	}
	return addr == g.addr
}

// runJoin keeps trying the addresses at which gossip sees no node. So a node that starts before the others finds them later,
// and gossip recovers after a network partition. While a server is missing, it tries about once a second.
func (g *Gossip) runJoin(ctx context.Context) {
	t := &g.cfg.Timing
	j := &joiner{g: g, quietUntil: time.Now().Add(t.JoinMax / 4)}
	defer j.Wait()
	for pause := t.JoinMin; ; pause *= 2 {
		for _, addr := range g.missing() {
			j.Start("resolve "+addr, func() { j.reach(ctx, addr) })
		}
		pause = min(pause, t.JoinMax)
		if !g.cfg.Complete() {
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
	g *Gossip
	// quietUntil ends the time in which failures are normal, because servers start at about the same time.
	quietUntil time.Time
	peer.Tasks
}

// reach resolves addr, and joins the nodes at those of its addresses at which gossip sees none.
func (j *joiner) reach(ctx context.Context, addr string) {
	g := j.g
	hosts, err := g.resolve(ctx, addr)
	if ctx.Err() != nil {
		return
	}
	if err != nil && g.warn.Allow("resolve "+addr) {
		g.log.Warn("waiting for a name in join to resolve", "addr", addr, "error", err)
	}
	g.joins.resolved(addr, hosts, err)
	for _, host := range hosts {
		// An address may lead to another node each time, as that of a load balancer does.
		if last := g.joins.last(addr, host.Host); g.seesAt(last.gossipAddr) && g.cfg.Complete() {
			continue
		}
		j.Start(addr+" "+host.Host, func() {
			result := j.attempt(ctx, addr, host)
			g.joins.note(addr, result)
			if result.failed() && ctx.Err() == nil {
				j.warn(addr, result)
			}
		})
	}
}

// attempt joins the node at host, which is a result of resolving addr.
func (j *joiner) attempt(ctx context.Context, addr string, host network.Address) joinResult {
	g := j.g
	result := joinResult{ip: host.Host}
	if !slices.Contains(g.cfg.Join, addr) { // the cluster stores only gossip addresses
		result.err = host.Try(g.exchange)
		return result
	}
	result.err = host.Try(func(to string) error {
		gossipAddr, err := g.meet(ctx, to)
		if err != nil {
			return err
		}
		result.gossipAddr = gossipAddr
		if gossipAddr == g.Addr() {
			return network.ErrSelf
		}
		return nil
	})
	return result
}

// warn logs a failure at addr. It leaves out a stored address that no server has any more, and a name that also leads
// to a node.
func (j *joiner) warn(addr string, r joinResult) {
	g := j.g
	if g.warnOfSecret(r.err.Error(), r.ip) || time.Now().Before(j.quietUntil) || g.joins.reached(addr) {
		return
	}
	if (slices.Contains(g.cfg.Join, addr) || !g.cfg.Complete()) && g.warn.Allow("join "+addr) {
		g.log.Warn("can't reach a node; retrying", "addr", addr, "tried", r.ip, "error", joinCause(r.err))
	}
}

// jitter returns d ± 25 %.
func jitter(d time.Duration) time.Duration {
	return d*3/4 + rand.N(d/2+1)
}
