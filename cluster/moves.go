package cluster

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"

	"github.com/hashicorp/memberlist"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/peer"
)

// memberlist refuses a new address of a node until it has declared the old one dead, which takes 5 to 30 s after a crash.
// This file checks both addresses, and accepts the new one at once if the server runs there and no longer at the old one.
//
// Invariant (one identity, one log): if a server responds at both addresses, a copy of its data directory runs. The
// other nodes then stay with the process that their Raft configuration names, or else with the one that they know,
// because the copy lacks the entries and votes of that process. clones.go keeps the copy itself out.

// place is where a process listens.
type place struct{ gossip, raft string }

// move is a report that a server is at another place than gossip knows. The report may be outdated.
type move struct {
	server, name string
	from, to     place
}

type moveState int

const (
	moveChecking moveState = iota + 1
	moveConfirmed
	moveOfCopy // two processes run; only gossip's failure detection ends the first one
)

const (
	// maxMoves bounds the moves that are checked at the same time or remembered.
	maxMoves = 256
	// movePings is how often a new address is pinged, because UDP may lose packets.
	movePings = 3
)

// NotifyConflict implements memberlist.ConflictDelegate. It runs under memberlist's lock, and known is memberlist's own
// record of the node. memberlist has no call that changes an address, so NotifyConflict writes a confirmed one there.
func (g *gossip) NotifyConflict(known, other *memberlist.Node) {
	was, _ := decodeMeta(known.Meta) // NotifyAlive has vetted both
	is, _ := decodeMeta(other.Meta)
	m := move{server: known.Name, name: was.Name, from: place{known.Address(), was.RaftAddr}, to: place{other.Address(), is.RaftAddr}}
	g.mu.Lock()
	state := g.moves[m]
	if state == 0 && len(g.moves) < maxMoves {
		g.reportLocked(m)
	}
	g.mu.Unlock()
	if state == moveConfirmed {
		known.Addr, known.Port, known.Meta = other.Addr, other.Port, other.Meta
		g.notice(known, "gossip sees a node at a new address")
	}
}

func (g *gossip) reportLocked(m move) {
	select {
	case g.reported <- m:
		g.moves[m] = moveChecking
	default: // an observer checks no moves
	}
}

// recheckCopies reports the refused moves that the Raft configuration has by now. This node may have lagged.
func (g *gossip) recheckCopies() {
	servers := g.c.cfg.Consensus.Configuration()
	g.mu.Lock()
	defer g.mu.Unlock()
	for m, state := range g.moves {
		if state == moveOfCopy && g.isListed(m, servers) {
			g.reportLocked(m)
		}
	}
}

// isListed reports whether m leads another server to its address in a Raft configuration.
func (g *gossip) isListed(m move, servers []kv.Server) bool {
	return m.server != g.c.cfg.ServerID && m.to.raft != m.from.raft &&
		slices.ContainsFunc(servers, func(s kv.Server) bool { return s.ID == m.server && s.Addr == m.to.raft })
}

// runMoves checks the reported moves.
func (g *gossip) runMoves(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	for {
		select {
		case <-ctx.Done():
			return
		case m := <-g.reported:
			wg.Go(func() { g.checkMove(ctx, m) })
		}
	}
}

func (g *gossip) checkMove(ctx context.Context, m move) {
	defer func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		if g.moves[m] != moveOfCopy {
			delete(g.moves, m)
		}
	}()
	responds := false
	for i := 0; i < movePings && !responds && ctx.Err() == nil; i++ {
		responds = g.ping(m.server, m.to.gossip)
	}
	switch {
	case !responds:
	case m.server != g.c.cfg.ServerID && g.hasLeft(ctx, m):
		g.confirm(m)
	case g.runsAt(ctx, m.server, m.from) && g.runsAt(ctx, m.server, m.to):
		g.c.log.Error("two processes run as the same server, so one has a copy of the other's data directory: "+
			"stop the copy, and give it an empty data directory and another id",
			"node", m.name, "server", m.server, "addr", m.from.gossip, "other_addr", m.to.gossip)
		if g.isListed(m, g.c.cfg.Consensus.Configuration()) {
			g.confirm(m)
			g.setMove(move{server: m.server, name: m.name, from: m.to, to: m.from}, moveOfCopy) // for recheckCopies
		} else {
			g.setMove(m, moveOfCopy)
		}
	}
}

// confirm makes gossip take the new address of a move.
func (g *gossip) confirm(m move) {
	g.setMove(m, moveConfirmed)
	// Join twice. The first exchange triggers NotifyConflict, which stores the new address. The second tells the
	// server the incarnation number of its last run; its messages are ignored until it exceeds that number.
	for range 2 {
		if _, err := g.list().Join([]string{m.to.gossip}); err != nil {
			return // the next message about the server repeats the check
		}
	}
}

func (g *gossip) setMove(m move, state moveState) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.moves[m] = state
}

// hasLeft reports whether the server no longer runs at its old place. It takes half of Timing.Probe if no machine is there.
// A process that accepts connections and stays silent may be the server, paused.
func (g *gossip) hasLeft(ctx context.Context, m move) bool {
	call, cancel := context.WithCancel(ctx)
	defer cancel()
	vacant := make(chan bool, 1)
	g.c.wg.Go(func() {
		if !g.accepts(call, m.from.gossip) {
			vacant <- true
			cancel()
		}
		close(vacant)
	})
	id, err := g.c.identityAt(call, m.from.raft)
	switch {
	case err == nil:
		return id.ServerID != m.server || id.GossipAddr == m.to.gossip
	case errors.Is(err, syscall.ECONNREFUSED), errors.Is(err, kv.ErrConflict), <-vacant:
		return ctx.Err() == nil
	}
	return !errors.Is(err, context.DeadlineExceeded) && !g.ping(m.server, m.from.gossip) && ctx.Err() == nil
}

// accepts reports whether a gossip address accepts a connection in time.
func (g *gossip) accepts(ctx context.Context, addr string) bool {
	c, err := (&net.Dialer{Timeout: g.c.cfg.Timing.Probe / 2}).DialContext(ctx, "tcp", addr)
	if err != nil {
		return false
	}
	defer c.Close()
	_ = memberlist.AddLabelHeaderToStream(c, g.c.cfg.ClusterName) // without it, a node there would log a warning
	return true
}

// runsAt reports whether a process confirms that it is the server and that p is its place.
func (g *gossip) runsAt(ctx context.Context, server string, p place) bool {
	id, err := g.c.identityAt(ctx, p.raft)
	return err == nil && id.ServerID == server && id.GossipAddr == p.gossip
}

func (c *Cluster) identityAt(ctx context.Context, raftAddr string) (id identity, err error) {
	// A call that names the server could use an open connection to its other place.
	err = c.call(ctx, peer.Target{Addr: raftAddr}, get(pathIdentity), &id)
	return id, err
}

// ping reports whether the server responds at a gossip address in time.
func (g *gossip) ping(server, addr string) bool {
	to, err := netip.ParseAddrPort(addr)
	if err == nil {
		_, err = g.list().Ping(server, net.UDPAddrFromAddrPort(to))
	}
	return err == nil
}

// twin returns another process that gossip has found to run as this server, if that still responds.
func (g *gossip) twin(ctx context.Context) *identity {
	cfg := &g.c.cfg
	var addrs []string
	g.mu.RLock()
	for m, state := range g.moves {
		if m.server == cfg.ServerID && state == moveOfCopy {
			addrs = append(addrs, m.to.raft)
		}
	}
	g.mu.RUnlock()
	for _, addr := range addrs {
		if id := g.c.otherProcess(ctx, cfg.ServerID, cfg.RaftAddr, addr); id != nil {
			return id
		}
	}
	return nil
}

// redirect ends this node's connections to the former place of a server that gossip has just found at p. was is its former
// gossip address, or "" if it had none.
func (g *gossip) redirect(p sighting, was string) {
	var abandoned netip.Addr
	from, _ := netip.ParseAddrPort(was) // the zero value matches no connection
	if to, _ := netip.ParseAddrPort(p.GossipAddr); from.Addr() != to.Addr() {
		abandoned = from.Addr()
	}
	g.c.cfg.Port.ResolveAgain(p.ServerID, abandoned)
}
