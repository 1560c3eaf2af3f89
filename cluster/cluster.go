package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/internal/base/seldom"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/peer"
)

// Consensus is the part of the consensus layer that this package uses. All methods are
// safe for concurrent use. Methods that change the configuration work on the leader only;
// on other nodes they return a kv no-leader error.
type Consensus interface {
	IsLeader() bool
	// Ready returns the current term. ok is true if this node leads and has applied an
	// entry of that term.
	Ready() (term uint64, ok bool)
	// Leader returns the server id of the leader, "" if none is known.
	Leader() string
	// LeaderChanged returns a channel that is closed when the result of Leader changes.
	LeaderChanged() <-chan struct{}
	// ReadIndex fails unless a quorum of voters responds to messages that this leader sends after the call.
	ReadIndex(ctx context.Context) (uint64, error)
	Configuration() []kv.Server
	AddNonvoter(ctx context.Context, id, addr string) error
	AddVoter(ctx context.Context, id, addr string) error
	Demote(ctx context.Context, id string) error
	Remove(ctx context.Context, id string) error
	// Transfer hands leadership to the server id, or to any voter if id is "". It returns
	// once leadership is handed over.
	Transfer(ctx context.Context, id string) error
	// LastContact returns when the leader sent the newest message to which the server has responded. It returns false
	// if the server has responded to none in this term.
	LastContact(id string) (time.Time, bool)
	// Match returns the last log index known to be stored at the server.
	Match(id string) (index uint64, ok bool)
	CommitIndex() uint64
	Bootstrap(servers []kv.Server) error
	// HasState reports whether this node's disk holds any Raft state.
	HasState() bool
	// LastIndex returns the index of the last entry in this node's log or snapshot, 0 if it has neither.
	LastIndex() uint64
}

// FullConsensus is the Consensus of a node. The node converts its consensus layer to this type, so that a missing
// method fails to compile.
type FullConsensus interface {
	Consensus
	prober
	memberReader
}

type prober interface {
	// Probe makes the leader contact all servers now, and not only with its next heartbeats.
	Probe()
}

type memberReader interface {
	// ReadMembers repeats read until every Configuration that read has seen is committed, or until read fails.
	ReadMembers(ctx context.Context, read func(context.Context) error) error
}

// Directory is the replicated table of member records.
type Directory interface {
	Record(serverID string) (kv.MemberRecord, bool)
	Records() []kv.MemberRecord
	// PutRecord proposes the record; leader only. It returns once it is applied here.
	PutRecord(ctx context.Context, r kv.MemberRecord) error
}

// Status is a node's report about itself to other nodes.
type Status struct {
	AppliedIndex uint64 `json:"applied_index"`
	Role         string `json:"role"`
	Version      string `json:"version"`
	// Level is the highest feature level that the node's version supports. If LevelHeld is set, the node's settings
	// have lowered it.
	Level     uint64 `json:"level"`
	LevelHeld bool   `json:"level_held,omitempty"`
	// Run differs after each start of the node. It is 0 from older versions.
	Run uint64 `json:"run,omitempty"`
	// MaxRevisionKeys is the value that the node's configuration gives that cluster setting.
	MaxRevisionKeys uint64 `json:"max_revision_keys,omitempty"`
	// DiskFull is true if the node refuses writes that add data.
	DiskFull bool `json:"disk_full,omitempty"`
	// Room is the free space on the node's disk, in bytes of commits. It is negative if not even a delete fits:
	// a delete also writes before it frees space.
	Room int64 `json:"room"`
	// LogWrites is the number of writes to the Raft log that have ended since the node's start. LogWriteTime is how long all
	// writes took together, including one in progress.
	LogWrites    uint64        `json:"log_writes"`
	LogWriteTime time.Duration `json:"log_write_ns"`
	// Digests are the digests of the node's data at its newest revision and at some earlier ones.
	Digests map[kv.Revision]string `json:"digests,omitempty"`
	// Revision is the revision of the node's data at the log index RevisionIndex. Both are 0 if they are unknown.
	Revision      kv.Revision `json:"revision,omitempty"`
	RevisionIndex uint64      `json:"revision_index,omitempty"`
	// Copy is true if the node's data came with another node's snapshot, and no comparison of digests has confirmed it yet.
	Copy bool `json:"copy,omitempty"`
	// Install is the progress of the snapshot that the node receives, nil if there is none.
	Install *kv.Install `json:"install,omitempty"`
	// Etcd is set while the node continues a cluster of etcd, and has not seen the end of that.
	Etcd *EtcdData `json:"etcd,omitempty"`
}

// Timing holds the intervals and timeouts of gossip and of this package's loops. A zero
// field means its default.
type Timing struct {
	Probe       time.Duration // interval of gossip's failure detection; default 1 s
	Gossip      time.Duration // interval of gossip messages; default 200 ms
	PushPull    time.Duration // interval of the full state exchange with a random peer; default 10 s
	JoinMin     time.Duration // first pause between attempts to reach the join list; default 250 ms
	JoinMax     time.Duration // longest pause between them; default 15 s
	Formation   time.Duration // interval of formation's steps; default 100 ms
	Reconcile   time.Duration // interval of the reconciler's steps; default 500 ms
	Call        time.Duration // timeout of a call to another node; default 3 s
	Stabilize   time.Duration // how long a new server must stay caught up before its promotion; default 2 s
	LiveWithin  time.Duration // a server with Raft contact this recent is live; default 3 s
	WarnEvery   time.Duration // shortest interval between equal warnings; default 30 s
	LeaveWithin time.Duration // how long Close waits for gossip to announce the departure; default 1 s
}

// Config configures Open. State, Consensus, Directory, Port and Logger are required.
type Config struct {
	// ServerID is the node's Raft identity, a UUID. Name is the id that people use.
	ServerID, Name string
	Version        string
	// ClusterName is the gossip label, at most 255 bytes. Gossip refuses nodes with
	// another label.
	ClusterName string
	// Token keeps a node without a cluster out of clusters with another token. It may be empty.
	Token string
	// Other nodes reach this one at RaftAddr, clients at HTTPAddr.
	RaftAddr, HTTPAddr string
	// FixedAddr is true if an earlier node may have had RaftAddr. Before such a node forms a cluster alone, it waits
	// briefly in case the members of an existing cluster reserve the address (see reserve.go).
	FixedAddr bool
	// Created is when this server was created. It may be zero.
	Created time.Time
	// EtcdURL is where this node serves etcd's API. It may be empty.
	EtcdURL string
	// GossipAddr is the address on which gossip listens, TCP and UDP; port 0 picks a free
	// port. GossipAdvertise, if set, is the address that other nodes use instead. Gossip
	// follows the address of a host name in it.
	GossipAddr, GossipAdvertise string
	// GossipOnPort makes gossip travel through Port, with its TLS, and open no port. GossipAdvertise must then be RaftAddr. All
	// nodes of a cluster must agree on it.
	GossipOnPort bool
	// GossipKeys encrypt gossip; each has 16, 24 or 32 bytes. The first key encrypts, and
	// every key decrypts. Without keys gossip is plain text.
	GossipKeys [][]byte
	// Join lists other nodes by host, URL, or HOST:PORT of any port. The node tries them until it reaches them.
	Join []string
	// BootstrapExpect is the number of servers that form a new cluster. With 0 this node
	// takes no part in a formation.
	BootstrapExpect int
	Nonvoter        bool
	// Secure is the node's setting of that name; see Cluster.SecureNode.
	Secure bool
	// Listed, if not empty, names the members of a new cluster, which then forms once a majority of the voters among them runs.
	// The others become unstarted members. BootstrapExpect must be the number of those voters, or 0.
	Listed []kv.ListedMember
	// SteadyFor is how long a quorum of the voters must have been connected before ChangeRoster adds or removes a member.
	SteadyFor time.Duration
	// RosterOnly, if not nil, reports whether gossip may bring in only unstarted members and successors of lost ones.
	RosterOnly func() bool
	// FromEtcd, if not nil, reports whether the cluster continues one of etcd.
	FromEtcd func() bool
	// ReplaceAfter is how long a server must have had no Raft contact before a new server
	// with the same name replaces it; default 30 s.
	ReplaceAfter time.Duration
	// RemoveDeadAfter is how long a server must have been gone before the leader removes it. With 0 the leader removes
	// none.
	RemoveDeadAfter time.Duration
	// DemoteDeadAfter is like RemoveDeadAfter, but the server only loses its vote until it is back.
	DemoteDeadAfter time.Duration
	Timing          Timing

	State     *State
	Consensus Consensus
	Directory Directory
	// Port carries the calls to and from other nodes.
	Port *peer.Port
	// Status returns this node's report for other nodes. If it is nil, the report holds
	// only the version.
	Status func() Status
	// TakingOver, if not nil, reports whether this node waits for the data of etcd. Meanwhile its cluster takes no other kind of node.
	TakingOver func() bool
	// EtcdMember is the id of the member that wrote this node's data of etcd.
	EtcdMember uint64
	// Etcd describes that data. EtcdSnapshot is its revision if it is a restored snapshot on which etcd has not run,
	// and otherwise 0.
	Etcd         EtcdData
	EtcdSnapshot uint64
	// FeatureLevel returns the cluster's feature level; default State.FeatureLevel.
	FeatureLevel func() uint64
	// PreferredLeaders, if not nil, returns the names of the nodes that HandOver prefers among equally fit ones.
	PreferredLeaders func() []string
	// WallClock returns the wall clock time that this node reports to a leader; default time.Now.
	WallClock func() time.Time
	Logger    *slog.Logger
	// Hasten, if not nil, is called when a quorum of voters has come together without a leader. Close waits for it.
	Hasten func()
	// Rejoin, if not nil, is called repeatedly while another cluster reserves this node's address, if this node has
	// applied its whole log and could replace the member of its name in a cluster with a leader. It must not block.
	Rejoin func(clusterID string)

	lookup func(ctx context.Context, host string) ([]netip.Addr, error) // replaces DNS in tests
}

// Cluster is one node's part in membership. Its methods are safe for concurrent use.
type Cluster struct {
	cfg       Config
	consensus FullConsensus // cfg.Consensus
	log       *slog.Logger
	state     *State
	warn      *seldom.Limiter
	gossip    *gossip
	form      *bootstrapper
	recon     *reconciler
	run       uint64 // see Status.Run

	change    chan struct{}   // a semaphore: one membership change at a time on this node
	abandoned abandonedRecord // guarded by change
	poke      chan struct{}   // wakes the reconciler
	cancel    context.CancelFunc
	wg        sync.WaitGroup
	closed    sync.Once

	rejection       atomic.Pointer[rejection]   // the last reason for which a leader refused this node
	lateReservation atomic.Pointer[reservation] // see Displaced
	successor       atomic.Pointer[string]      // see LeftBehind
	ledAt           atomic.Pointer[time.Time]   // see hadLeader
	rival           atomic.Pointer[rejection]   // see noteRival
	tokens          atomic.Bool                 // see AnnounceTokens
	tokensSeen      atomic.Bool                 // see TokensAnnounced
	secureSeen      atomic.Bool                 // spares SecureNode the search in other clusters

	ignored         atomic.Pointer[rejection] // see noteApart
	earlierRestores sync.Map                  // a set of cluster ids; see runRestoreCheck

	report    atomic.Pointer[func() Report]          // see ReportWith
	checks    atomic.Pointer[func() []kv.Check]      // see ChecksWith
	top       atomic.Pointer[func(depth int) kv.Top] // see TopWith
	diagnosis atomic.Pointer[diagnosis]              // nil while a leader is known
	joins     joinResults
	margin    recentMargin
	callers   callers
	clones    clones
}

type rejection struct {
	reason string
	at     time.Time
}

// Open starts gossip, formation, the reconciler and the handler of other nodes' calls. ctx
// bounds the start only.
func Open(ctx context.Context, cfg Config) (*Cluster, error) {
	if err := cfg.check(); err != nil {
		return nil, err
	}
	cfg.defaults()
	c := &Cluster{
		cfg: cfg, log: cfg.Logger, state: cfg.State, warn: &seldom.Limiter{Every: cfg.Timing.WarnEvery},
		margin: recentMargin{turn: make(chan struct{}, 1)}, run: rand.Uint64(),
		change: make(chan struct{}, 1), poke: make(chan struct{}, 1), consensus: complete(cfg.Consensus),
	}
	c.form = newBootstrapper(c)
	c.recon = newReconciler(c)
	known, err := c.readClones()
	if err != nil {
		return nil, err
	}
	g, err := openGossip(ctx, c)
	if err != nil {
		return nil, fmt.Errorf("open gossip: %w", err)
	}
	c.gossip = g
	c.watchClones(known)

	var run context.Context
	run, c.cancel = context.WithCancel(context.Background())
	for _, loop := range []func(context.Context){
		g.runJoin, g.runUpdates, g.runMoves, g.runOwnName, c.runHasten, c.form.run, c.recon.run, c.runRemovalCheck, c.runDiagnosis,
		c.runSuccessorCheck,
		c.runReservations, c.runLone, c.runRestoreCheck, c.runCallerCheck, c.runCloneCheck, c.runService,
	} {
		c.wg.Go(func() { loop(run) })
	}
	c.wg.Go(func() { cfg.Port.ServeCalls(c.handler()) })
	return c, nil
}

func (cfg *Config) check() error {
	switch {
	case cfg.State == nil || cfg.Consensus == nil || cfg.Directory == nil || cfg.Port == nil || cfg.Logger == nil:
		return errors.New("cluster: State, Consensus, Directory, Port and Logger are required")
	case cfg.ServerID == "" || cfg.Name == "":
		return errors.New("cluster: ServerID and Name are required")
	case cfg.BootstrapExpect < 0 || cfg.BootstrapExpect > maxFounders:
		return fmt.Errorf("bootstrap-expect is %d; it must be 0 to %d", cfg.BootstrapExpect, maxFounders)
	case cfg.BootstrapExpect > 0 && cfg.Nonvoter:
		return errors.New("a nonvoter can't take part in formation: leave out bootstrap-expect or nonvoter")
	case cfg.BootstrapExpect > 0 && len(cfg.Listed) > 0 && cfg.BootstrapExpect != len(cfg.listedVoters()):
		return fmt.Errorf("bootstrap-expect is %d, and the list of members has %d voters: make them agree", cfg.BootstrapExpect, len(cfg.listedVoters()))
	case len(cfg.ClusterName) > maxClusterName:
		return fmt.Errorf("cluster-name has %d bytes; at most %d fit", len(cfg.ClusterName), maxClusterName)
	}
	return nil
}

func (cfg *Config) defaults() {
	t := &cfg.Timing
	t.Probe = cmp.Or(t.Probe, time.Second)
	t.Gossip = cmp.Or(t.Gossip, 200*time.Millisecond)
	t.PushPull = cmp.Or(t.PushPull, 10*time.Second)
	t.JoinMin = cmp.Or(t.JoinMin, 250*time.Millisecond)
	t.JoinMax = cmp.Or(t.JoinMax, 15*time.Second)
	t.Formation = cmp.Or(t.Formation, 100*time.Millisecond)
	t.Reconcile = cmp.Or(t.Reconcile, 500*time.Millisecond)
	t.Call = cmp.Or(t.Call, 3*time.Second)
	t.Stabilize = cmp.Or(t.Stabilize, 2*time.Second)
	t.LiveWithin = cmp.Or(t.LiveWithin, 3*time.Second)
	t.WarnEvery = cmp.Or(t.WarnEvery, 30*time.Second)
	t.LeaveWithin = cmp.Or(t.LeaveWithin, time.Second)
	cfg.ReplaceAfter = cmp.Or(cfg.ReplaceAfter, 30*time.Second)
	if cfg.WallClock == nil {
		cfg.WallClock = time.Now
	}
	if cfg.FeatureLevel == nil {
		cfg.FeatureLevel = cfg.State.FeatureLevel
	}
	if cfg.Status == nil {
		cfg.Status = func() Status { return Status{} }
	}
}

// Close announces in gossip that this node goes offline, ends the calls from and to other nodes,
// stops all loops and waits for them. The node stays a member of its cluster. Close is idempotent.
func (c *Cluster) Close() error {
	var err error
	c.closed.Do(func() {
		c.cancel()
		err = c.gossip.close(c.cfg.Timing.LeaveWithin)
		_ = c.cfg.Port.Streams(peer.Calls).Close()
		c.wg.Wait()
		c.form.calls.wg.Wait()
		c.recon.wg.Wait()
	})
	return err
}

// ClusterID returns the id of this node's cluster, or "" if it belongs to none yet.
func (c *Cluster) ClusterID() string { return c.state.ClusterID() }

// Removed reports whether this node was removed from its cluster. The mark is durable.
// It is cleared only when an administrator adds the node again.
func (c *Cluster) Removed() bool { return c.state.Removed() }

// GossipAddr returns the gossip address that other nodes use for this one.
func (c *Cluster) GossipAddr() string { return c.gossip.address() }

// IsLeader reports whether this node is the leader.
func (c *Cluster) IsLeader() bool { return c.cfg.Consensus.IsLeader() }

// Resolve returns the Raft address of a server. It prefers the address in gossip, because
// the server may have moved, and falls back to the Raft configuration.
func (c *Cluster) Resolve(serverID string) (addr string, ok bool) {
	if p, ok := c.gossip.peer(serverID); ok && p.RaftAddr != "" {
		return p.RaftAddr, true
	}
	s, _ := c.server(serverID)
	return s.Addr, s.Addr != ""
}

// Target returns the server with its Raft address, for a call to it. The address is "" if it is unknown.
func (c *Cluster) Target(serverID string) peer.Target {
	addr, _ := c.Resolve(serverID)
	return peer.Target{Server: serverID, Addr: addr}
}

// Leader returns the current leader; ok is false if none is known.
func (c *Cluster) Leader() (l kv.LeaderInfo, ok bool) {
	id := c.cfg.Consensus.Leader()
	if id == "" {
		return kv.LeaderInfo{}, false
	}
	r := c.describe(id)
	return kv.LeaderInfo{ServerID: id, ID: r.ID, HTTPAddr: r.HTTPAddr}, true
}

// LeaderChanged returns a channel that is closed when another server leads, or none is known any more. Call
// it before Leader, so that no change is missed.
func (c *Cluster) LeaderChanged() <-chan struct{} { return c.cfg.Consensus.LeaderChanged() }

// signal sends to ch, unless that would block.
func signal(ch chan<- struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}

// describe returns the record of a server. It prefers the data in gossip, which is the
// newest, then the replicated record, then the founders. ID and HTTPAddr may be empty.
func (c *Cluster) describe(serverID string) kv.MemberRecord {
	r, recorded := c.cfg.Directory.Record(serverID)
	r.ServerID = serverID
	if serverID == c.cfg.ServerID {
		r.ID, r.HTTPAddr, r.GossipAddr = c.cfg.Name, c.cfg.HTTPAddr, c.GossipAddr()
		return r
	}
	if p, ok := c.gossip.peer(serverID); ok {
		r.ID, r.HTTPAddr, r.GossipAddr = p.Name, p.HTTPAddr, p.GossipAddr
		if !recorded {
			r.Nonvoter = p.Nonvoter
		}
		return r
	}
	if !recorded {
		f := findFounder(c.state.load().founders(), serverID)
		r.ID, r.HTTPAddr = f.Name, f.HTTPAddr
	}
	return r
}

// jitter returns d ± 25 %.
func jitter(d time.Duration) time.Duration {
	return d*3/4 + rand.N(d/2+1)
}

// find returns the first element of list that matches.
func find[T any](list []T, match func(T) bool) (found T, ok bool) {
	if i := slices.IndexFunc(list, match); i >= 0 {
		return list[i], true
	}
	return found, false
}

// tasks runs functions in the background, at most one for each key at a time. The zero value is ready.
type tasks struct {
	running sync.Map
	wg      sync.WaitGroup
}

// start runs fn on a goroutine, unless an earlier function with the same key still runs.
func (t *tasks) start(key string, fn func()) {
	if _, running := t.running.LoadOrStore(key, true); !running {
		t.wg.Go(func() {
			defer t.running.Delete(key)
			fn()
		})
	}
}
