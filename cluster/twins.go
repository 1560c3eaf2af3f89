package cluster

import (
	"cmp"
	"context"
	"time"

	"github.com/settkv/sett/peer"
)

// A twin is another process that runs as this server. clones.go decides which of the two keeps out. This file finds the
// twins that no witness names, so that both processes report each other.

// findTwin returns a twin that responds, or nil.
func (c *Cluster) findTwin(ctx context.Context) *identity {
	return cmp.Or(c.gossip.twin(ctx), c.twinAtFormerPlace(ctx), c.announcedTwin(ctx))
}

const (
	// formerPlaceWatch is how long a node that has moved watches its former address. A stranger may have it later.
	formerPlaceWatch = 72 * time.Hour
	// formerPlaceSteps is the number of clone checks between two calls to that address.
	formerPlaceSteps = 20
)

// formerPlace is the Raft address that this server had before it moved.
type formerPlace struct {
	Addr  string    `json:"addr"`
	Until time.Time `json:"until"`
	// Taken is true once another process has responded there.
	Taken bool `json:"taken,omitzero"`
	next  time.Time
}

// twinAtFormerPlace returns another process that runs as this server at its former address. Copies of all disks have no
// witness and no gossip in common with their originals, so nothing else would find those.
func (c *Cluster) twinAtFormerPlace(ctx context.Context) *identity {
	p, now := &c.clones.former, time.Now()
	if now.Before(p.next) || now.After(p.Until) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timing.Probe)
	defer cancel()
	twin := c.otherProcess(ctx, c.cfg.ServerID, c.cfg.RaftAddr, p.Addr)
	if twin == nil {
		p.next = now.Add(formerPlaceSteps * c.cfg.Timing.Reconcile)
	} else if !p.Taken || p.Until.Sub(now) < formerPlaceWatch-time.Hour { // each change is stored
		p.Until, p.Taken = now.Add(formerPlaceWatch), true
	}
	return twin
}

type twinRequest struct {
	Addr string `json:"addr"` // the caller's Raft address
}

// announceTo tells a twin of this process. An original can't find copies that share no gossip with it.
func (c *Cluster) announceTo(ctx context.Context, twin *identity) {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timing.Probe)
	defer cancel()
	// The next check repeats the call. Older versions don't know it.
	_ = c.call(ctx, peer.Target{Addr: twin.RaftAddr}, post(pathTwin, twinRequest{c.cfg.RaftAddr}), &empty{})
}

func (c *Cluster) onTwin(_ context.Context, in twinRequest) (empty, error) {
	c.clones.announced.Store(&in.Addr)
	return empty{}, nil
}

// announcedTwin returns the twin that has last announced itself. It forgets one that no longer responds.
func (c *Cluster) announcedTwin(ctx context.Context) *identity {
	addr := c.clones.announced.Load()
	if addr == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timing.Probe)
	defer cancel()
	twin := c.otherProcess(ctx, c.cfg.ServerID, c.cfg.RaftAddr, *addr)
	if twin == nil {
		c.clones.announced.CompareAndSwap(addr, nil)
	}
	return twin
}

// Clone is another process that runs as the same server.
type Clone struct {
	// Addr is its Raft address.
	Addr string
	// BothServe is true if each of the two processes has a leader.
	BothServe bool
	// MayHaveWrites is true unless it is a fresh copy.
	MayHaveWrites bool
}

// Clone returns another process that runs as this server, or the zero value if none is known.
func (c *Cluster) Clone() Clone {
	k := &c.clones
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.twin == nil {
		return Clone{}
	}
	return Clone{
		Addr:          k.twin.RaftAddr,
		BothServe:     k.twin.HasLeader && c.cfg.Consensus.Leader() != "",
		MayHaveWrites: k.twin.MayHaveWrites,
	}
}
