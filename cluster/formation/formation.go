package formation

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/cluster/gossip"
	"github.com/settkv/sett/cluster/peer"
	"github.com/settkv/sett/internal/logging"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/internal/wait"
)

// Path begins the path of a Message, and its kind ends it.
const Path = "/formation/"

// Consensus is the part of cluster.Consensus that this package uses.
type Consensus interface {
	Configuration() []roster.Server
	Bootstrap(servers []roster.Server) error
	// HasState reports whether this node's disk holds any Raft state.
	HasState() bool
	// LastIndex returns the index of the last entry in this node's log or snapshot, 0 if it has neither.
	LastIndex() uint64
}

// Settings say which cluster a node forms or enters.
type Settings struct {
	// Token keeps a node without a cluster out of clusters with another token. It may be empty.
	Token string
	// BootstrapExpect is the number of servers that form a new cluster. With 0 this node
	// takes no part in a formation.
	BootstrapExpect int
	Nonvoter        bool
	// Secure is the node's setting of that name; see cluster.Cluster.SecureNode.
	Secure bool
	// Listed, if not empty, names the members of a new cluster, which then forms once a majority of the voters among
	// them runs. The others become unstarted members. BootstrapExpect must be the number of those voters, or 0.
	Listed []roster.ListedMember
	// ReserveWait is how long after its start a node forms no cluster alone or by Init, so that the members of an
	// existing one can reserve RaftAddr (see Reservation). It is 0 if no earlier node can have had RaftAddr.
	ReserveWait time.Duration
	// TakingOver, if not nil, reports whether this node waits for the data of etcd. Meanwhile its cluster
	// takes no other kind of node.
	TakingOver func() bool
}

// ListedVoters returns the members of Listed that may be founders.
func (s *Settings) ListedVoters() []roster.ListedMember {
	return slices.DeleteFunc(slices.Clone(s.Listed), func(m roster.ListedMember) bool { return m.Learner })
}

// Config configures New.
type Config struct {
	gossip.Node
	Settings
	// StandsIn is true if etcd's flags or files describe this node's cluster.
	StandsIn bool
	// Files describes the files of etcd that this node has. They count while TakingOver reports true.
	Files Origin

	State     *State
	Consensus Consensus
	Gossip    *gossip.Gossip
	Warnings  *logging.Limiter
	// Formed is signalled when Raft has its first configuration.
	Formed chan<- struct{}
}

// Formation gives a node its cluster. It sends and receives the messages of the machine, accepts a leader's invitation,
// and starts Raft. Its methods are safe for concurrent use.
type Formation struct {
	cfg    Config
	log    *slog.Logger
	warn   *logging.Limiter
	state  *State
	gossip *gossip.Gossip
	wake   chan struct{}
	calls  peer.Tasks // by kind and target
	opened time.Time

	mu      sync.Mutex
	machine *machine

	claim     atomic.Pointer[Reservation] // the last one that arrived while the node had no cluster
	rejection atomic.Pointer[rejection]   // see NoteRejection
	ignored   atomic.Pointer[rejection]   // see noteApart
}

// New returns a Formation. It responds at once, but proposes nothing and starts no Raft before Run.
func New(cfg Config) *Formation {
	f := &Formation{
		cfg: cfg, log: cfg.Logger, warn: cfg.Warnings, state: cfg.State, gossip: cfg.Gossip,
		wake: make(chan struct{}, 1), opened: time.Now(),
	}
	f.machine = &machine{
		self:   Founder{ID: cfg.ServerID, Name: cfg.Name, RaftAddr: cfg.RaftAddr, HTTPAddr: cfg.HTTPAddr},
		expect: cfg.BootstrapExpect, listed: cfg.ListedVoters(), takeover: f.TakingOver(),
		eligible: !cfg.Nonvoter && (cfg.BootstrapExpect > 0 || !cfg.StandsIn),
		ledger:   cfg.State, newID: f.proposedID, rng: rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64())),
	}
	return f
}

// Run takes part in the formation until ctx ends, and then waits for its calls.
func (f *Formation) Run(ctx context.Context) {
	defer f.calls.Wait()
	if f.cfg.BootstrapExpect == 1 && f.state.ClusterID() == "" && !wait.For(ctx, f.cfg.ReserveWait) {
		return
	}
	t := time.NewTicker(f.cfg.Timing.Formation)
	defer t.Stop()
	for {
		f.step(ctx)
		if d := f.state.load(); d.ClusterID != "" && d.Started {
			// Raft has started. The machine only responds to the other founders, so it can run slower.
			t.Reset(wait.UntilTick(10 * f.cfg.Timing.Formation))
		}
		select {
		case <-ctx.Done():
			return
		case <-t.C:
		case <-f.wake:
		}
	}
}

func (f *Formation) step(ctx context.Context) {
	before := f.state.load()
	f.mu.Lock()
	out, err := f.machine.tick(time.Now(), f.view())
	f.mu.Unlock()
	f.report(err)
	f.send(ctx, out)
	f.startRaft()
	f.checkRestored()
	f.changed(before)
	waits := f.state.ClusterID() == "" || f.state.Restored()
	if waits && time.Since(f.opened) > f.cfg.Timing.JoinMax/4 && f.warn.Allow("waits") { // the others have started by then
		_, why := f.Readiness()
		f.log.Info("this node serves no clients yet", "why", why)
	}
}

func (f *Formation) view() view {
	v := view{peers: f.Origin().possibleFounders(f.gossip.Alive())}
	if f.state.ClusterID() != "" {
		return v
	}
	v.join = f.gossip.JoinList()
	if r := f.claim.Load(); r.isRecent() {
		v.reservedBy = r.ClusterID
		if f.isListedBy(r.ClusterID) || v.join.OnlySelf() {
			v.reserver = r.From
		}
	}
	if f.IgnoresClusters(v.join) {
		v.peers = slices.DeleteFunc(v.peers, func(p gossip.Sighting) bool { return p.ClusterID != "" })
	}
	return v
}

// CheckLoneFounder returns an error if this node has formed its cluster alone, its join names more nodes than the
// members on its disk, and no majority of join responds. The disk may then be from before the cluster grew.
func (f *Formation) CheckLoneFounder(members int) error {
	if len(f.state.Founders()) != 1 || f.cfg.BootstrapExpect == 1 || f.cfg.StandsIn {
		return nil
	}
	l := f.gossip.JoinList()
	named := len(l.Nodes) + len(l.Silent) // the members of other clusters have no writes of this one
	if l.Self {
		named++ // otherwise an absent address may be this node's former one, or its name while DNS is down
	}
	if !l.Untried && (named <= members || 1+len(l.Nodes) >= quorum(named)) {
		return nil
	}
	return fmt.Errorf("this node is the only voter on its disk, which may be older than the nodes in its join: "+
		"start %s, or remove them from join", strings.Join(l.Silent, ", "))
}

func (f *Formation) report(err error) {
	if err != nil && f.warn.Allow("formation state") {
		f.log.Error("can't write the formation state", "error", err)
	}
}

// changed logs and announces a change of the durable state since before.
func (f *Formation) changed(before *durable) {
	after := f.state.load()
	if after == before {
		return
	}
	switch {
	case after.ClusterID != before.ClusterID:
		f.log.Info("this node belongs to a cluster", "cluster", after.ClusterID, "founders", len(after.Founders))
		f.gossip.NoteCluster()
	case after.Promise != nil && before.Promise == nil:
		f.log.Info("formation: promised", "proposer", after.Promise.proposer().Name, "cluster", after.Promise.ClusterID)
	case after.Promise == nil && before.Promise != nil:
		f.log.Info("formation: proposal aborted", "proposer", before.Promise.proposer().Name, "cluster",
			before.Promise.ClusterID)
	}
	f.gossip.Announce()
}

// startRaft gives Raft its first configuration, once. After a crash between Bootstrap and
// the write of Started, the next start finds Raft state and only writes Started.
func (f *Formation) startRaft() {
	d := f.state.load()
	if d.ClusterID == "" || d.Started {
		return
	}
	if !f.cfg.Consensus.HasState() {
		if len(d.Founders) == 0 {
			return // the node was adopted; the leader sends it the configuration
		}
		servers := make([]roster.Server, len(d.Founders))
		for i, x := range d.Founders {
			servers[i] = roster.Server{ID: x.ID, Addr: x.RaftAddr, Voter: true}
		}
		if err := f.cfg.Consensus.Bootstrap(servers); err != nil {
			if f.warn.Allow("bootstrap") {
				f.log.Error("can't store the first configuration", "error", err)
			}
			return
		}
		f.log.Info("cluster formed", "event", "cluster-formed", "cluster", d.ClusterID, "servers", len(servers))
		wait.Signal(f.cfg.Formed)
	}
	if f.cfg.Consensus.LastIndex() == 0 {
		return // it has a term and perhaps a vote; the leader brings the first entry or a snapshot
	}
	f.report(f.state.update(func(d *durable) { d.Started = true }))
}

// send delivers messages concurrently. It drops a message if one of the same kind to the
// same target is still in flight.
func (f *Formation) send(ctx context.Context, out []Message) {
	for _, m := range out {
		if ctx.Err() == nil {
			f.calls.Start(m.Kind+" "+m.Target, func() { f.deliver(ctx, m) })
		}
	}
}

func (f *Formation) deliver(ctx context.Context, m Message) {
	var a Response
	to := peer.Target{Server: m.Target, Addr: FindFounder(m.Founders, m.Target).RaftAddr}
	if p, ok := f.gossip.Peer(m.Target); ok {
		to = p.Target() // the address in gossip is newer
	}
	call, cancel := context.WithTimeout(ctx, f.cfg.Timing.Call)
	defer cancel()
	err := f.cfg.Port.Call(call, to, Path+m.Kind, m, &a)
	before := f.state.load()
	f.mu.Lock()
	var more []Message
	if err != nil {
		f.machine.noteFailure(m, "no response: "+peer.RootCause(err))
	} else {
		more, err = f.machine.onResponse(m, a)
		defer f.report(err)
	}
	f.mu.Unlock()
	f.changed(before)
	f.send(ctx, more)
	wait.Signal(f.wake)
}

// Receive responds to a founder's message.
func (f *Formation) Receive(_ context.Context, m Message) (Response, error) {
	before := f.state.load()
	f.mu.Lock()
	a, err := f.machine.handle(m, f.view())
	f.mu.Unlock()
	if err != nil {
		return Response{}, fmt.Errorf("formation: %w", err)
	}
	f.changed(before)
	wait.Signal(f.wake)
	return a, nil
}
