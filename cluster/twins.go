package cluster

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/settkv/sett/peer"
)

// A twin is another process that runs as this server. clones.go and outranked.go decide which of the two keeps out.
// This file finds the twins that no witness names, so that both processes know of each other.

// findTwin returns a twin that responds, or nil.
func (c *Cluster) findTwin(ctx context.Context) *identity {
	return cmp.Or(c.gossip.twin(ctx), c.twinAtFormerPlace(ctx), c.announcedTwin(ctx))
}

const (
	// formerPlaceWatch is how long a node that has moved watches a former address. A stranger may have it later.
	formerPlaceWatch = 30 * 24 * time.Hour
	// maxFormerPlaces bounds the calls of a node that moves often.
	maxFormerPlaces = 4
)

// formerPlace is a Raft address that this server had before it moved.
type formerPlace struct {
	Addr  string    `json:"addr"`
	Until time.Time `json:"until"`
}

// watched returns the places that have not expired and are not this node's, each once, and the latest first.
func (c *Cluster) watched(places []formerPlace) (kept []formerPlace) {
	latestFirst := func(a, b formerPlace) int { return b.Until.Compare(a.Until) }
	seen := map[string]bool{c.cfg.RaftAddr: true}
	for _, p := range slices.SortedStableFunc(slices.Values(places), latestFirst) {
		if !seen[p.Addr] && time.Now().Before(p.Until) && len(kept) < maxFormerPlaces {
			kept, seen[p.Addr] = append(kept, p), true
		}
	}
	return kept
}

// twinAtFormerPlace returns another process that runs as this server at a former address. Copies of all disks have no
// witness and no gossip in common with their originals, so nothing else would find those. Every check looks, to come
// before their election.
func (c *Cluster) twinAtFormerPlace(ctx context.Context) *identity {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timing.Probe)
	defer cancel()
	places := c.watched(c.clones.former)
	c.clones.former = places
	twins := forEach(ctx, places, func(ctx context.Context, p formerPlace) *identity {
		twin := c.otherProcess(ctx, c.cfg.ServerID, c.cfg.RaftAddr, p.Addr)
		if twin != nil {
			cancel() // another address may drop packets
		}
		return twin
	})
	for i, twin := range twins {
		if twin != nil && time.Until(places[i].Until) < formerPlaceWatch-time.Hour { // each change is stored
			places[i].Until = time.Now().Add(formerPlaceWatch)
		}
	}
	return cmp.Or(twins...)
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

// onTwin does not wait for the next check, because an election may come first.
func (c *Cluster) onTwin(ctx context.Context, in twinRequest) (empty, error) {
	k := &c.clones
	k.announced.Store(&in.Addr)
	twin := c.announcedTwin(ctx)
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.yieldsTo == nil {
		c.yieldIfOutrankedLocked(twin)
	}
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
