package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/peer"
)

// If a node with bootstrap-expect 1 loses its disk, its next start looks like its first one, and it knows no other
// node. It would form a new cluster. So the members reserve its address: they dial it until a node responds, and tell
// that node which member the address belongs to. A node without bootstrap-expect needs the same protection from
// sett init, and so do all founders if they lose their disks together.
//
// Invariant (one formation): a node at a reserved address forms no cluster. If the reservation comes late, the node serves no
// clients while the address is reserved.
const (
	// reserveRetry is the pause between two attempts to reach a server's address.
	reserveRetry = 75 * time.Millisecond
	// reserveWait is how long a node waits for a reservation before it forms a cluster alone.
	reserveWait = 2 * reserveRetry
	// reserveEvery is the interval of the reservations while another node has the address, and reserveIdle while the server has.
	reserveEvery = time.Second
	reserveIdle  = 8 * time.Second
	// reservedFor is how long a late reservation holds.
	reservedFor = 10 * time.Second
	// youngFor is how long after its start a new cluster of one accepts a reservation from a cluster without a leader.
	// After that it ignores them, so that a forgotten node of a replaced cluster can't stop it.
	youngFor = time.Minute
	// noticedWithin bounds the time that gossip needs to notice that a node is gone.
	noticedWithin = time.Minute
)

// reservation says that an address belongs to a member of the caller's cluster.
type reservation struct {
	ClusterID   string   `json:"cluster_id"`
	ClusterName string   `json:"cluster_name"`
	ServerID    string   `json:"server_id"` // of the member
	Name        string   `json:"name"`      // of the member
	From        string   `json:"from"`      // the caller's name
	HasLeader   bool     `json:"has_leader"`
	Seeds       []string `json:"seeds"`
	// AbsentFor is the time since the caller's gossip lost the member. It is 0 if that is unknown.
	AbsentFor time.Duration `json:"absent_ns,omitempty"`

	arrived time.Time
}

func (r *reservation) String() string {
	return fmt.Sprintf("%s says that this node has the address of %s, a member of cluster %s", r.From, r.Name, r.ClusterID)
}

// isRecent reports whether r, which may be nil, still holds.
func (r *reservation) isRecent() bool { return r != nil && time.Since(r.arrived) <= reservedFor }

// isListedBy reports whether a cluster has reserved this node's address for it.
func (f *bootstrapper) isListedBy(clusterID string) bool {
	r := f.claim.Load()
	return r != nil && r.ClusterID == clusterID && (r.Name == f.c.cfg.Name || f.c.cfg.BootstrapExpect == 1)
}

func (c *Cluster) runReservations(ctx context.Context) {
	port := c.cfg.Port.Redialing(reserveRetry) // anonymous, because the other node may have formed a cluster
	defer port.Close()
	var reserving tasks
	defer reserving.wg.Wait()
	for sleep.For(ctx, sleep.UntilTick(c.cfg.Timing.Reconcile)) {
		for _, s := range c.cfg.Consensus.Configuration() {
			if !c.needsReservation(s.ID) {
				continue
			}
			reserving.start(s.ID, func() {
				for c.needsReservation(s.ID) && sleep.For(ctx, reserveRetry) {
					c.reserve(ctx, port, s.ID)
				}
			})
		}
	}
}

// needsReservation reports whether a server is another member. One that gossip still sees may have restarted without
// its data a moment ago.
func (c *Cluster) needsReservation(serverID string) bool {
	return serverID != c.cfg.ServerID && !c.Removed() && c.inConfiguration(serverID)
}

// reserve sends a reservation to the address of a server. It returns when the next one is due, or when the node there stops.
func (c *Cluster) reserve(ctx context.Context, port *peer.Port, serverID string) {
	to := peer.Target{Addr: c.Target(serverID).Addr}
	conn, err := port.Streams(peer.Calls).Dial(ctx, to)
	if err != nil {
		if !isVacant(err) {
			sleep.For(ctx, reserveEvery)
		}
		return
	}
	defer conn.Close()
	var id identity
	err = c.call(ctx, to, request{path: pathReserve, port: port, body: reservation{
		ClusterID: c.ClusterID(), ClusterName: c.cfg.ClusterName, ServerID: serverID, Name: c.nameOf(serverID), From: c.cfg.Name,
		HasLeader: c.cfg.Consensus.Leader() != "", Seeds: c.seeds(), AbsentFor: c.gossip.absence(serverID),
	}}, &id)
	pause := reserveEvery
	if id.ServerID == serverID || errors.Is(err, kv.ErrNotFound) { // an earlier version does not know the call
		pause = reserveIdle
	}
	ctx, cancel := context.WithTimeout(ctx, pause)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	_, _ = conn.Read(make([]byte, 1)) // the other side sends nothing, so this ends with the connection
}

// isVacant reports whether a dial failed because no node runs at the address. Other failures cost a DNS query or a TLS
// handshake, and must not be repeated as often.
func isVacant(err error) bool {
	_, dns := errors.AsType[*net.DNSError](err)
	op, ok := errors.AsType[*net.OpError](err)
	return !dns && (ok && op.Op == "dial" || errors.Is(err, context.DeadlineExceeded) || closedAtOnce(err))
}

func (c *Cluster) onReserve(_ context.Context, in reservation) (identity, error) {
	ours := in.ServerID == c.cfg.ServerID || in.ClusterID == c.ClusterID()
	restored := c.cfg.EtcdSnapshot != 0 || restoreOf(c.ClusterID()) != "" // an operator has asked for a new cluster
	unrelated := restored || in.ClusterName != c.cfg.ClusterName ||
		differ(boundToken(c.ClusterID(), c.cfg.founderToken()), tokenOf(in.ClusterID))
	if c.cfg.FixedAddr && !ours && !unrelated {
		in.arrived = time.Now()
		d := c.state.load()
		if d.ClusterID == "" {
			c.form.claim.Store(&in)
		}
		byInit := c.form.machine.takesOrders && len(d.Founders) == 1 && !d.Lone
		if c.cfg.BootstrapExpect == 1 || byInit {
			c.form.yield(&in)
		}
	}
	if in.ClusterID == c.ClusterID() && !c.state.Started() {
		c.gossip.addSeeds(in.Seeds) // after Config.Rejoin the node knows no other
	}
	return c.identity(), nil
}

// yield handles a reservation of this node's address. If the node has no cluster yet, it joins the reserving cluster
// instead of forming one. If it has already formed one and is its only server, it stops serving clients, unless it is
// too old to be the successor of the lost member.
func (f *bootstrapper) yield(r *reservation) {
	c := f.c
	f.mu.Lock()
	defer f.mu.Unlock()
	founders := c.state.load().founders()
	alone := len(founders) == 1 && len(c.cfg.Consensus.Configuration()) <= 1
	young := f.startedEmpty && time.Since(f.opened) < youngFor
	older := r.AbsentFor > 0 && !c.cfg.Created.IsZero() && time.Since(c.cfg.Created) > r.AbsentFor+noticedWithin
	switch {
	case !c.state.Named():
		if f.reserved == nil {
			c.log.Warn("this node forms no cluster, and joins the one that it belonged to", "why", r.String())
		}
		f.machine.eligible, f.reserved = false, r
		c.gossip.addSeeds(r.Seeds)
	case alone && (r.HasLeader && !older || young || c.isReserved()):
		c.lateReservation.Store(r)
		if c.warn.Allow("late reservation") {
			c.log.Error("this node serves no clients", "why", c.Displaced())
		}
		_, applied := c.cfg.Consensus.Ready()
		if applied && r.HasLeader && r.Name == c.cfg.Name && c.cfg.Rejoin != nil {
			c.cfg.Rejoin(r.ClusterID)
		}
	}
}

// isReserved reports whether a late reservation holds.
func (c *Cluster) isReserved() bool { return c.lateReservation.Load().isRecent() }

// Displaced returns why this node must serve no clients although it has a cluster, with the remedy. It returns "" if it may serve.
func (c *Cluster) Displaced() string {
	if !c.isReserved() {
		return c.whyNotAlone()
	}
	r := c.lateReservation.Load()
	return r.String() + ", but this node has formed a cluster of its own. To join the other cluster, stop this node, move its data " +
		"directory away (it holds any writes that this node has accepted) and start it again. To keep both clusters, remove " + r.Name +
		" from the other one, or stop its nodes"
}
