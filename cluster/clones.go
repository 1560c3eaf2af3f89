package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/peer"
)

// A copy of a data directory has the server id of its original, and Raft can't tell the two processes apart. Copies of
// two of three disks elect a leader of their own, which then replicates to the third node of the original cluster.
//
// So Raft configurations decide. A process asks each server that it connects to, the witness, at which address the
// witness's configuration has this server. That is another address after a move too. But if a second process responds
// there, this one yields: it closes its Raft connections, and refuses new ones. Likewise it connects to no process
// while another one runs at the address that its own configuration has for that server.
//
// A node that lags has former addresses, so it may ask a former disk, which names another former disk. A witness does
// not count while both it and the process that it names keep out.
//
// Invariant (one identity, one log): a process that has yielded does not simply go on when the other one stops, which
// may only be a restart. A fresh copy waits until a leader reaches it. A process that may have a history of its own
// waits until its witness lists it, also after a restart: the other one may have acknowledged writes that it lacks.

// clones is this node's knowledge of other processes that run as its server.
type clones struct {
	mu     sync.Mutex
	doubts map[string]doubt     // by the server id of the witness
	slow   map[string]time.Time // when vetConnection has last timed out, by server id
	// yieldsTo is the process that a witness knows as this server, or that outranks this one. It may be nil.
	yieldsTo *identity
	// twin is yieldsTo, or else the result of findTwin. It may be nil.
	twin *identity
	// announced is the Raft address that onTwin has got, or nil.
	announced atomic.Pointer[string]
	// out is true from the time when this process yields until it may go on.
	out bool
	// used is true once a leader has known this process at its address, so that it is no fresh copy.
	used bool
	// outranked is true once outrankedFile exists.
	outranked bool
	service   service
	// former and stored belong to runCloneCheck.
	former []formerPlace
	stored []byte // the content of clonesFile
}

// doubt is a witness that has not confirmed this node's address.
type doubt struct {
	witness peer.Target
	addr    string // that the witness has named; "" if it has not responded
	proven  bool   // another process has responded there
}

type addressRequest struct {
	ServerID string `json:"server_id"`
}

type addressResponse struct {
	Addr string `json:"addr"` // "" if the configuration lacks the server
	// KeepsOut is as in the witness's identity.
	KeepsOut bool `json:"keeps_out,omitempty"`
}

func (c *Cluster) onAddress(_ context.Context, in addressRequest) (addressResponse, error) {
	s, _ := c.server(in.ServerID)
	return addressResponse{Addr: s.Addr, KeepsOut: c.clones.refuses()}, nil
}

// watchClones makes every new Raft connection pass vetConnection. Raft has started earlier, so all servers begin as
// doubts.
func (c *Cluster) watchClones(known storedClones) {
	c.clones.doubts, c.clones.slow = map[string]doubt{}, map[string]time.Time{}
	for _, s := range c.cfg.Consensus.Configuration() {
		if s.ID != c.cfg.ServerID {
			c.clones.doubts[s.ID] = doubt{witness: peer.Target{Server: s.ID, Addr: s.Addr}}
		} else {
			c.clones.former = []formerPlace{{Addr: s.Addr, Until: time.Now().Add(formerPlaceWatch)}}
		}
	}
	c.loadClones(known)
	c.loadOutranked()
	c.cfg.Port.Streams(peer.Raft).VetWith(c.vetConnection)
}

// vetConnection checks both ends of a connection that Raft has just opened. The former address of a moved node often
// drops packets, so the connection waits only briefly, and runCloneCheck does the rest.
func (c *Cluster) vetConnection(ctx context.Context, to peer.Target) error {
	k := &c.clones
	k.mu.Lock()
	skip := time.Since(k.slow[to.Server]) < c.cfg.Timing.Call
	k.mu.Unlock()
	if skip {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timing.Probe/2)
	defer cancel()
	isCopy := make(chan bool, 1)
	go func() { isCopy <- c.staysAtListedAddr(ctx, to) }()
	d := doubt{witness: to}
	twin, err := c.askWitness(ctx, &d)
	if <-isCopy {
		return errRunsTwice
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if ctx.Err() != nil {
		k.slow[to.Server] = time.Now()
	}
	if (d.addr != "" || err != nil) && !k.doubts[to.Server].proven {
		k.doubts[to.Server] = d
	}
	if twin != nil {
		c.yieldLocked(twin)
	}
	return nil
}

var errRunsTwice = errors.New("another process runs as that server, at its address in the Raft configuration")

// askWitness sets d.addr to the address that the witness has for this server, or to "" if that is this node's own.
// It returns the other process that responds there, also if the witness fails and d.addr stays. It clears d if the
// witness does not count.
func (c *Cluster) askWitness(ctx context.Context, d *doubt) (twin *identity, err error) {
	var listed addressResponse
	err = c.call(ctx, d.witness, post(pathAddress, addressRequest{c.cfg.ServerID}), &listed)
	if err == nil || errors.Is(err, kv.ErrNotFound) { // that is the response of an older version
		d.addr, err = listed.Addr, nil
	}
	if d.addr == c.cfg.RaftAddr {
		d.addr = ""
	}
	twin = c.otherProcess(ctx, c.cfg.ServerID, c.cfg.RaftAddr, d.addr)
	if listed.KeepsOut && twin != nil && twin.KeepsOut {
		*d = doubt{witness: d.witness}
		return nil, nil
	}
	d.proven = d.proven || twin != nil
	return twin, err
}

// otherProcess returns the process that responds as server at the Raft address at, unless it is the one that advertises
// known. An old address may still lead to that one.
func (c *Cluster) otherProcess(ctx context.Context, server, known, at string) *identity {
	if at == "" || at == known {
		return nil
	}
	id, err := c.identityAt(ctx, at)
	if err != nil || id.ServerID != server || id.RaftAddr == known {
		return nil
	}
	return &id
}

// staysAtListedAddr reports whether another process than the one at to responds at that server's address in the Raft
// configuration.
func (c *Cluster) staysAtListedAddr(ctx context.Context, to peer.Target) bool {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timing.Probe/2)
	defer cancel()
	s, _ := c.server(to.Server)
	return c.otherProcess(ctx, to.Server, to.Addr, s.Addr) != nil
}

// yieldLocked records to which process this one yields, or that there is none, and bars the Raft connections to match.
func (c *Cluster) yieldLocked(to *identity) {
	k := &c.clones
	if to != nil && k.yieldsTo == nil {
		c.log.Error("two processes run as the same server, and this one keeps out of the cluster", "why", twinText(to))
	}
	own, _ := c.server(c.cfg.ServerID)
	led := c.cfg.Consensus.Leader() != ""
	switch {
	case !k.out:
		k.used = k.used || led || own.Addr == c.cfg.RaftAddr
	case k.used:
		k.out = k.unlistedLocked()
	default:
		k.out = !led
	}
	k.out = k.out || to != nil || k.outranked
	if k.out {
		k.service = service{}
	}
	k.yieldsTo, k.twin = to, to
	c.cfg.Port.Streams(peer.Raft).Bar(k.refusesLocked(), k.out)
}

// unlistedLocked reports whether a witness lists another process that has responded.
func (k *clones) unlistedLocked() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(k.doubts)), func(d doubt) bool { return d.proven })
}

func (k *clones) refusesLocked() bool { return k.yieldsTo != nil || k.out && k.used }

// refuses reports whether this process takes no entries from any leader. Its data then says nothing about the
// cluster's.
func (k *clones) refuses() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.refusesLocked()
}

// mayHaveWrites reports whether this process is no fresh copy.
func (k *clones) mayHaveWrites() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.used
}

// runCloneCheck asks the witnesses again while they name another address.
func (c *Cluster) runCloneCheck(ctx context.Context) {
	defer c.storeClones()
	for {
		c.storeClones() // a check may wait long for a former address
		c.gossip.recheckCopies()
		c.checkClones(ctx)
		c.storeClones()
		if !sleep.For(ctx, c.cfg.Timing.Reconcile) {
			return
		}
	}
}

func (c *Cluster) checkClones(ctx context.Context) {
	k := &c.clones
	k.mu.Lock()
	asked, was := maps.Clone(k.doubts), k.yieldsTo
	k.mu.Unlock()
	var wg sync.WaitGroup
	var found *identity // guarded by k.mu
	for id, old := range asked {
		wg.Go(func() {
			d := old
			twin, err := c.askWitness(ctx, &d)
			k.mu.Lock()
			defer k.mu.Unlock()
			if twin != nil {
				found = twin
				c.yieldLocked(twin)
			}
			switch {
			case k.doubts[id] != old && !d.proven: // a new connection has asked meanwhile
			case d.addr == "" || err != nil && !d.proven:
				delete(k.doubts, id)
			default:
				k.doubts[id] = d
			}
		})
	}
	wg.Wait()
	seen := c.findTwin(ctx)
	if twin := cmp.Or(found, seen); twin != nil {
		c.announceTo(ctx, twin)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if found == nil && !c.yieldIfOutrankedLocked(seen) && k.yieldsTo == was {
		c.yieldLocked(nil)
		k.twin = seen
	}
}

// whyKeptOut returns why this process takes no part in elections, or "" if it does.
func (c *Cluster) whyKeptOut() string {
	k := &c.clones
	k.mu.Lock()
	defer k.mu.Unlock()
	switch {
	case k.outranked && !k.unlistedLocked():
		return c.outrankedText()
	case k.twin != nil:
		return twinText(k.twin)
	case k.out && k.used:
		return "another process ran as this server, and the other nodes list that one, so this node may lack " +
			"writes. Start that one again, or give this node an empty data directory. Only if no majority is left, " +
			"see sett node recover --help"
	case k.out:
		return "another process ran as this server, and has stopped. This node waits until a leader reaches it; " +
			"if none comes, restart it"
	}
	return ""
}

func twinText(t *identity) string {
	return fmt.Sprintf("another node runs as the same server %s: %s (raft %s, gossip %s). One of the two is a "+
		"clone, with a copy of the other's data directory. If the other one is ready, stop this one, and start it "+
		"with an empty data directory and another id; keep its directory if it has taken writes. If neither is ready, "+
		"stop the copies; the originals then go on, or say what they need. Don't recover the cluster",
		t.ServerID, t.ID, t.RaftAddr, t.GossipAddr)
}
