package gossip

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"syscall"

	"github.com/hashicorp/memberlist"

	"github.com/settkv/sett/cluster/peer"
	"github.com/settkv/sett/kv"
)

// memberlist refuses a new address of a node until it has declared the old one dead, which takes 5 to 30 s after a crash.
// This file checks both addresses, and accepts the new one at once if the server runs there and no longer at the old one.
//
// For example, a pod crashes at 10.0.0.1 and starts again at 10.0.0.9. It responds to a ping there, and 10.0.0.1
// refuses the connection. So the others use 10.0.0.9 at once.
//
// A server that responds at both addresses runs twice, because two disks claim one home. The other nodes then stay with
// the process that they know.

// place is where a process listens.
type place struct{ gossip, raft string }

// move is a report that a server is at another place than gossip knows. The report may be outdated.
type move struct {
	server, name string
	from, to     place
}

const (
	// maxMoves bounds the moves that are checked at the same time or remembered.
	maxMoves = 256
	// movePings is how often a new address is pinged, because UDP may lose packets.
	movePings = 3
)

// NotifyConflict implements memberlist.ConflictDelegate. It runs under memberlist's lock, and known is memberlist's own
// record of the node. memberlist has no call that changes an address, so NotifyConflict writes a confirmed one there.
func (g *Gossip) NotifyConflict(known, other *memberlist.Node) {
	was, _ := decodeMeta(known.Meta) // NotifyAlive has vetted both
	is, _ := decodeMeta(other.Meta)
	m := move{server: known.Name, name: was.Name, from: place{known.Address(), was.RaftAddr}, to: place{other.Address(), is.RaftAddr}}
	g.mu.Lock()
	confirmed, checking := g.moves[m]
	if !checking && len(g.moves) < maxMoves {
		select {
		case g.reported <- m:
			g.moves[m] = false
		default:
		}
	}
	g.mu.Unlock()
	if confirmed {
		known.Addr, known.Port, known.Meta = other.Addr, other.Port, other.Meta
		g.notice(known, "gossip sees a node at a new address")
	}
}

// runMoves checks the reported moves.
func (g *Gossip) runMoves(ctx context.Context) {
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

func (g *Gossip) checkMove(ctx context.Context, m move) {
	defer func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		delete(g.moves, m)
	}()
	responds := false
	for i := 0; i < movePings && !responds && ctx.Err() == nil; i++ {
		responds = g.ping(m.server, m.to.gossip)
	}
	switch {
	case !responds || m.server == g.cfg.ServerID:
	case g.hasLeft(ctx, m):
		g.confirm(m)
	case ctx.Err() == nil && g.warn.Allow("move "+m.server):
		g.log.Warn("a server responds at a new address, and may still run at its old one; "+
			"if two nodes have the same home, stop the copy",
			"node", m.name, "server", m.server, "addr", m.from.gossip, "other_addr", m.to.gossip)
	}
}

// confirm makes gossip take the new address of a move.
func (g *Gossip) confirm(m move) {
	g.mu.Lock()
	g.moves[m] = true
	g.mu.Unlock()
	// Join twice. The first exchange triggers NotifyConflict, which stores the new address. The second tells the
	// server the incarnation number of its last run; its messages are ignored until it exceeds that number.
	for range 2 {
		if _, err := g.list().Join([]string{m.to.gossip}); err != nil {
			return // the next message about the server repeats the check
		}
	}
}

// hasLeft reports whether the server no longer runs at its old place. It takes half of Timing.Probe if no machine is there.
// A process that accepts connections and stays silent may be the server, paused.
func (g *Gossip) hasLeft(ctx context.Context, m move) bool {
	var wg sync.WaitGroup
	defer wg.Wait()
	call, cancel := context.WithCancel(ctx)
	defer cancel()
	vacant := make(chan bool, 1)
	wg.Go(func() {
		if !g.accepts(call, m.from.gossip) {
			vacant <- true
			cancel()
		}
		close(vacant)
	})
	// A call that names the server could use an open connection to its other place.
	var id Identity
	asking, stop := context.WithTimeout(call, g.cfg.Timing.Call)
	defer stop()
	err := g.cfg.Port.Call(asking, peer.Target{Addr: m.from.raft}, PathIdentity, nil, &id)
	switch {
	case err == nil:
		return id.ServerID != m.server || id.GossipAddr == m.to.gossip
	case errors.Is(err, syscall.ECONNREFUSED), errors.Is(err, kv.ErrConflict), <-vacant:
		return ctx.Err() == nil
	}
	return !errors.Is(err, context.DeadlineExceeded) && !g.ping(m.server, m.from.gossip) && ctx.Err() == nil
}

// accepts reports whether a gossip address accepts a connection in time.
func (g *Gossip) accepts(ctx context.Context, addr string) bool {
	c, err := (&net.Dialer{Timeout: g.cfg.Timing.Probe / 2}).DialContext(ctx, "tcp", addr)
	if err != nil {
		return false
	}
	defer c.Close()
	_ = memberlist.AddLabelHeaderToStream(c, g.cfg.ClusterName) // without it, a node there would log a warning
	return true
}

// ping reports whether the server responds at a gossip address in time.
func (g *Gossip) ping(server, addr string) bool {
	to, err := netip.ParseAddrPort(addr)
	if err == nil {
		_, err = g.list().Ping(server, net.UDPAddrFromAddrPort(to))
	}
	return err == nil
}

// redirect ends this node's connections to the former place of a server that gossip has just found at p. was is its former
// gossip address, or "" if it had none.
func (g *Gossip) redirect(p Sighting, was string) {
	var abandoned netip.Addr
	from, _ := netip.ParseAddrPort(was) // the zero value matches no connection
	if to, _ := netip.ParseAddrPort(p.GossipAddr); from.Addr() != to.Addr() {
		abandoned = from.Addr()
	}
	g.cfg.Port.ResolveAgain(p.ServerID, abandoned)
}
