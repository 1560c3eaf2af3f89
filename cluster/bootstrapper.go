package cluster

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/internal/base/etcdadvice"
	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/peer"
)

// bootstrapper sends and receives the messages of the formation machine, and starts Raft after
// the decision.
type bootstrapper struct {
	c    *Cluster
	wake chan struct{}
	// opened is the time of the start, and startedEmpty is true if the node had no cluster then.
	opened       time.Time
	startedEmpty bool

	mu       sync.Mutex
	machine  *formation
	reserved *reservation // not nil if the node forms no cluster because of it

	claim atomic.Pointer[reservation] // the last one that arrived while the node had no cluster
	calls tasks                       // by kind and target
}

func newBootstrapper(c *Cluster) *bootstrapper {
	cfg := &c.cfg
	return &bootstrapper{
		c: c, wake: make(chan struct{}, 1), opened: time.Now(), startedEmpty: c.ClusterID() == "",
		machine: &formation{
			self:   founder{ID: cfg.ServerID, Name: cfg.Name, RaftAddr: cfg.RaftAddr, HTTPAddr: cfg.HTTPAddr},
			expect: cfg.BootstrapExpect, listed: cfg.listedVoters(), eligible: cfg.BootstrapExpect > 0 && !cfg.Nonvoter,
			takeover: c.takingOver(), ledger: c.state, newID: c.proposedID,
			takesOrders: cfg.BootstrapExpect == 0 && !cfg.Nonvoter && !c.standsIn(),
			rng:         rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64())),
		},
	}
}

// listedVoters returns the members of Listed that may be founders.
func (cfg *Config) listedVoters() []kv.ListedMember {
	return slices.DeleteFunc(slices.Clone(cfg.Listed), func(m kv.ListedMember) bool { return m.Learner })
}

func (f *bootstrapper) run(ctx context.Context) {
	if cfg := &f.c.cfg; cfg.FixedAddr && cfg.BootstrapExpect == 1 && f.startedEmpty && !sleep.For(ctx, reserveWait) {
		return
	}
	t := time.NewTicker(f.c.cfg.Timing.Formation)
	defer t.Stop()
	for {
		f.step(ctx)
		if f.done() {
			// Raft has started. The machine only responds to the other founders, so it can run slower.
			t.Reset(sleep.UntilTick(10 * f.c.cfg.Timing.Formation))
		}
		select {
		case <-ctx.Done():
			return
		case <-t.C:
		case <-f.wake:
		}
	}
}

func (f *bootstrapper) done() bool {
	d := f.c.state.load()
	f.mu.Lock()
	defer f.mu.Unlock()
	return d.ClusterID != "" && d.Started && !f.machine.announcing
}

func (f *bootstrapper) step(ctx context.Context) {
	before := f.c.state.load()
	f.mu.Lock()
	out, err := f.machine.tick(time.Now(), f.view())
	f.mu.Unlock()
	f.report(err)
	f.send(ctx, out)
	f.startRaft()
	f.changed(before)
}

func (f *bootstrapper) view() view {
	v := view{peers: f.c.ownOrigin().possibleFounders(f.c.gossip.alive())}
	if f.c.ClusterID() != "" {
		return v
	}
	v.join = f.c.joinList()
	if r := f.claim.Load(); r.isRecent() {
		v.reservedBy = r.ClusterID
		if r.Name == f.c.cfg.Name {
			v.reserver = r.From
		}
	}
	if f.c.ignoresClusters(v.join) {
		v.peers = slices.DeleteFunc(v.peers, func(p sighting) bool { return p.ClusterID != "" })
	}
	return v
}

func (f *bootstrapper) report(err error) {
	if err != nil && f.c.warn.Allow("formation state") {
		f.c.log.Error("can't write the formation state", "error", err)
	}
}

// changed logs and announces a change of the durable state since before.
func (f *bootstrapper) changed(before *durable) {
	after := f.c.state.load()
	if after == before {
		return
	}
	switch {
	case after.ClusterID != before.ClusterID:
		f.c.log.Info("this node belongs to a cluster", "cluster", after.ClusterID, "founders", len(after.Founders))
		f.c.gossip.noteCluster()
	case after.Promise != nil && before.Promise == nil:
		f.c.log.Info("formation: promised", "proposer", after.Promise.proposer().Name, "cluster", after.Promise.ClusterID)
	case after.Promise == nil && before.Promise != nil:
		f.c.log.Info("formation: proposal aborted", "proposer", before.Promise.proposer().Name, "cluster", before.Promise.ClusterID)
	}
	f.c.gossip.announce()
}

// startRaft gives Raft its first configuration, once. After a crash between Bootstrap and
// the write of Started, the next start finds Raft state and only writes Started.
func (f *bootstrapper) startRaft() {
	d := f.c.state.load()
	if d.ClusterID == "" || d.Started {
		return
	}
	if !f.c.cfg.Consensus.HasState() {
		if len(d.Founders) == 0 {
			return // the node was adopted; the leader sends it the configuration
		}
		servers := make([]kv.Server, len(d.Founders))
		for i, x := range d.Founders {
			servers[i] = kv.Server{ID: x.ID, Addr: x.RaftAddr, Voter: true}
		}
		if err := f.c.cfg.Consensus.Bootstrap(servers); err != nil {
			if f.c.warn.Allow("bootstrap") {
				f.c.log.Error("can't store the first configuration", "error", err)
			}
			return
		}
		f.c.log.Info("cluster formed", "event", "cluster-formed", "cluster", d.ClusterID, "servers", len(servers))
	}
	if f.c.cfg.Consensus.LastIndex() == 0 {
		return // it has a term and perhaps a vote; the leader brings the first entry or a snapshot
	}
	f.report(f.c.state.update(func(d *durable) error {
		d.Started = true
		return nil
	}))
}

// send delivers messages concurrently. It drops a message if one of the same kind to the
// same target is still in flight.
func (f *bootstrapper) send(ctx context.Context, out []message) {
	for _, m := range out {
		if ctx.Err() == nil {
			f.calls.start(m.Kind+" "+m.Target, func() { f.deliver(ctx, m) })
		}
	}
}

func (f *bootstrapper) deliver(ctx context.Context, m message) {
	var a response
	to := peer.Target{Server: m.Target, Addr: findFounder(m.Founders, m.Target).RaftAddr}
	if p, ok := f.c.gossip.peer(m.Target); ok {
		to = p.target() // the address in gossip is newer
	}
	err := f.c.call(ctx, to, post(pathFormation+m.Kind, m), &a)
	before := f.c.state.load()
	f.mu.Lock()
	var more []message
	if err != nil {
		f.machine.unreachable(m, "no response: "+rootCause(err))
	} else {
		more, err = f.machine.onResponse(time.Now(), m, a)
		defer f.report(err)
	}
	f.mu.Unlock()
	f.changed(before)
	f.send(ctx, more)
	signal(f.wake)
}

// receive responds to a founder's message.
func (f *bootstrapper) receive(m message) (response, error) {
	before := f.c.state.load()
	f.mu.Lock()
	a, err := f.machine.handle(m, f.view())
	f.mu.Unlock()
	if err != nil {
		return response{}, fmt.Errorf("formation: %w", err)
	}
	f.changed(before)
	signal(f.wake)
	return a, nil
}

// adopt makes this node a member of an existing cluster, at the request of its leader.
func (f *bootstrapper) adopt(in adoptRequest) error {
	before := f.c.state.load()
	f.mu.Lock()
	err := f.c.state.update(func(d *durable) error {
		switch {
		case d.ClusterID != "" && d.ClusterID != in.ClusterID:
			return kv.Errorf(kv.CodeConflict, "this node belongs to cluster %s", d.ClusterID)
		case d.ClusterID == "" && differ(f.c.cfg.founderToken(), tokenOf(in.ClusterID)):
			return kv.Errorf(kv.CodeConflict, "this node has another %s than cluster %s", etcdadvice.Token, in.ClusterID)
		case f.c.keepsApart(meta{ClusterID: in.ClusterID}):
			return kv.Errorf(kv.CodeConflict, "%s", otherOrigin)
		case d.Promise != nil && d.Promise.ClusterID != in.ClusterID:
			// Invariant (one formation): only the proposer releases a promise.
			return kv.Errorf(kv.CodeConflict, "this node %s", promiseAdvice(d.Promise))
		case d.Removed && !in.Rejoin:
			return kv.Errorf(kv.CodeConflict, "this node was removed; it comes back when an administrator adds it")
		}
		if d.Promise != nil {
			return keepPromise(d) // the leader's cluster is the one that this node promised to form
		}
		d.ClusterID, d.Removed = in.ClusterID, false
		d.Seeds = in.Seeds[:min(len(in.Seeds), maxSeeds)]
		return nil
	})
	f.mu.Unlock()
	if err != nil {
		return err
	}
	f.c.rejection.Store(nil)
	f.c.gossip.addSeeds(in.Seeds)
	f.changed(before)
	signal(f.wake)
	return nil
}

func promiseAdvice(p *promise) string {
	x := p.proposer()
	return fmt.Sprintf("has promised itself to a first configuration of %s (server %s, http %s) and waits for it: bring that node back; "+
		"if it is lost for good, stop every node that says this, delete their data directories (they hold no data yet) and start them again", x.Name, x.ID, x.HTTPAddr)
}

// detail describes, for the readiness check, why formation is not complete.
func (f *bootstrapper) detail() string {
	d := f.c.state.load()
	v := f.view()
	f.mu.Lock()
	defer f.mu.Unlock()
	m := f.machine
	if p := d.Promise; p != nil {
		if p.Proposer != m.self.ID {
			return "this node " + promiseAdvice(p)
		}
		var waits []string
		for _, x := range p.Founders {
			if !m.granted[x.ID] {
				waits = append(waits, fmt.Sprintf("%s (%s): %s", x.Name, x.RaftAddr, cmp.Or(m.failures[x.ID], "asked")))
			}
		}
		return "this node proposes the first configuration and waits for the promises of: " + strings.Join(waits, "; ")
	}
	if f.reserved != nil {
		return f.reserved.String() + ", so it forms no cluster and waits to join that one; for a new cluster, stop the nodes of the old one " +
			"and start this node again"
	}
	if m.expect == 0 {
		return ""
	}
	if m.yields(v) {
		return m.etcdPeer + " has the data of etcd and this node has none, so it forms no cluster and waits to join; " +
			"start that member, or ask it why it is not ready"
	}
	if name := m.missedMember(v); name != "" {
		return name + " had a cluster when it was last seen, so this node forms none and waits to join; start that " +
			"member, or for a new, empty cluster start this node again"
	}
	if own := f.c.ownOrigin(); own.known() && !slices.Contains(own.newest(f.c.gossip.alive()).voters, own.member) {
		return "this node " + removedFromEtcd(own.member)
	}
	cand := m.candidates(v)
	names := make([]string, len(cand))
	for i, x := range cand {
		names[i] = x.Name
	}
	s := fmt.Sprintf("waiting to form a cluster: %d of %d servers see each other (%s)",
		len(cand), m.expect, strings.Join(names, ", "))
	if len(m.listed) > 0 {
		s += fmt.Sprintf("; %d of the listed members suffice, if they advertise their listed addresses", quorum(m.expect))
	}
	if p, found := m.peerWithOtherSize(v); found {
		s += fmt.Sprintf("; %s expects %d members: give all the same list", p.Name, p.Expect)
	}
	for _, p := range v.peers {
		switch {
		case p.Name == m.self.Name:
			s += fmt.Sprintf("; another node is called %s too (server %s, %s): give one of them another id", p.Name, p.ServerID, p.GossipAddr)
		case m.takeover && !p.Takeover:
			s += fmt.Sprintf("; %s has no data of etcd: replace its empty member/ by etcd's; %s", p.Name, IfMajorityIsLost)
		case p.Promised:
			s += fmt.Sprintf("; %s holds a promise to a proposer", p.Name)
		case p.Nonvoter:
			s += fmt.Sprintf("; %s is a nonvoter, and does not count", p.Name)
		case p.Expect != m.expect && len(m.listed) == 0:
			s += fmt.Sprintf("; %s has bootstrap-expect %d, and this node has %d: give all the same",
				p.Name, p.Expect, m.expect)
		case p.RaftAddr == m.self.RaftAddr:
			s += fmt.Sprintf("; %s advertises the raft address %s too: give each its own", p.Name, p.RaftAddr)
		}
	}
	return s
}
