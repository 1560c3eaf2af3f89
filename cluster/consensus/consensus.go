package consensus

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/settkv/sett/cluster/peer"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/kv"
)

// Envelope encodes client commands as the payload of Raft entries. The state machine implements it, because it
// decodes them. Both methods must be safe for concurrent use and must not keep their arguments.
type Envelope interface {
	// Batch encodes an entry that carries cmds, in order. For that entry, the state machine returns a []any of one
	// result per command. The encoding may add at most batchOverheadBytes, and perCommandBytes for each
	// command.
	Batch(cmds [][]byte) []byte
	// Chunk encodes an entry that carries one part of a command too big for one entry. The parts of a command
	// share a random id and are numbered 0, 1, … by seq. last marks the part that commits the command. The
	// state machine returns a []any of one result for that part, and an empty []any for the others.
	Chunk(id uint64, seq int, last bool, part []byte) []byte
}

// Config holds the settings of Open. Required are ServerID, Streams, Logs, Stable, Snapshots, FSM, Envelope and
// LeaderCommand. The zero value of any other field means the default that its comment names.
type Config struct {
	// ServerID identifies this server in the Raft configuration.
	ServerID string
	// Streams are the connections of kind peer.Raft; Shutdown closes them.
	Streams *peer.Streams
	Logs    raft.LogStore
	Stable  raft.StableStore
	// Snapshots must list the snapshot that the state machine's data includes.
	Snapshots raft.SnapshotStore
	FSM       raft.FSM
	Envelope  Envelope
	// LeaderCommand returns the command that a new leader proposes first. The leader is ready for requests once
	// it has applied that command. After an error LeaderCommand is called again while the node leads.
	LeaderCommand func(ctx context.Context, term uint64) ([]byte, error)
	// FoundingCommands is called after the leader has applied that command. If it returns commands, the leader commits them
	// in one entry, and is ready only afterwards. It may be nil.
	FoundingCommands func(ctx context.Context) [][]byte
	// CheckOwnVote, if not nil, is called before this server votes for itself. After an error the server stands again
	// after a longer timeout. raft handles no message during the call.
	CheckOwnVote func(ctx context.Context) error
	// Resolve returns the current address of a server. If it is nil or ok is false, the address in the Raft
	// configuration is used.
	Resolve func(serverID string) (addr string, ok bool)

	HeartbeatTimeout time.Duration // default 1 s
	ElectionTimeout  time.Duration // default HeartbeatTimeout
	LeaseTimeout     time.Duration // default half of HeartbeatTimeout
	// RPCTimeout bounds one message and its response, except snapshots. The default is twice HeartbeatTimeout, at
	// least 1 s.
	RPCTimeout time.Duration

	// A snapshot is taken every SnapshotInterval (default 30 s) if at least SnapshotThreshold entries (default
	// 65536) were appended since the last one. It is also taken as soon as SnapshotThresholdBytes (default 256
	// MiB) of log were appended. TrailingLogs entries (default 65536) stay in the log after a snapshot, or
	// fewer if they exceed TrailingLogsBytes (default 64 MiB).
	SnapshotInterval       time.Duration
	SnapshotThreshold      uint64
	SnapshotThresholdBytes uint64
	TrailingLogs           uint64
	TrailingLogsBytes      uint64
	// InstallRate is how many bytes a second of a snapshot are sent to a follower. With 0 the rate follows the latency
	// of requests, from 32 MiB up. If the log grows by more than half of the rate, the snapshot is sent twice as fast as the log grows.
	InstallRate uint64
	// DiskFull reports whether the disk is nearly full. Log that is kept for a follower with a snapshot is then
	// deleted. If it is nil, the disk is never full.
	DiskFull func() bool
	// NoSnapshotRestoreOnStart says that the state machine's database already includes the newest snapshot. The
	// caller must check this at each start.
	NoSnapshotRestoreOnStart bool
	// AppliedIndex is the last entry that the state machine had applied before this start. raft does not remember that it
	// was committed.
	AppliedIndex uint64

	// MaxInflightBytes bounds the size of the commands that were passed to Propose and have no result yet. A
	// follower takes entries slowly while more bytes wait for its state machine. The default is 64 MiB.
	MaxInflightBytes int64

	Logger *slog.Logger // default: discard
	// OnLeadership is called with true when this node has become a leader that is ready for requests, and with
	// false when it stops leading. The calls alternate and are never concurrent. OnLeadership must return soon
	// and must not call Shutdown.
	OnLeadership func(leader bool, term uint64)
	// OnFatal is called at most once, after an error that only a restart of the process can repair. If it is
	// nil, the error is only logged.
	OnFatal func(error)
	// OnRoundTrip, if not nil, is called with the time that a follower took to respond to a heartbeat. It must not block.
	OnRoundTrip func(server string, d time.Duration)
	// Registerer receives the metrics. If it is nil, they are not exported.
	Registerer prometheus.Registerer
}

// maxAppendEntries bounds the number of entries in one write to the log, in one AppendEntries message and
// in one call of the state machine.
const maxAppendEntries = 64

func (c *Config) setDefaults() {
	c.HeartbeatTimeout = cmp.Or(c.HeartbeatTimeout, time.Second)
	c.ElectionTimeout = cmp.Or(c.ElectionTimeout, c.HeartbeatTimeout)
	c.LeaseTimeout = cmp.Or(c.LeaseTimeout, c.HeartbeatTimeout/2)
	c.RPCTimeout = cmp.Or(c.RPCTimeout, max(2*c.HeartbeatTimeout, time.Second))
	c.SnapshotInterval = cmp.Or(c.SnapshotInterval, 30*time.Second)
	c.SnapshotThreshold = cmp.Or(c.SnapshotThreshold, 65536)
	c.SnapshotThresholdBytes = cmp.Or(c.SnapshotThresholdBytes, 256<<20)
	c.TrailingLogs = cmp.Or(c.TrailingLogs, 65536)
	c.TrailingLogsBytes = cmp.Or(c.TrailingLogsBytes, 64<<20)
	if c.DiskFull == nil {
		c.DiskFull = func() bool { return false }
	}
	c.MaxInflightBytes = cmp.Or(c.MaxInflightBytes, 64<<20)
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	c.Registerer = cmp.Or[prometheus.Registerer](c.Registerer, prometheus.NewRegistry())
}

// Consensus is one server of the Raft cluster. Open makes it.
type Consensus struct {
	cfg     Config
	log     *slog.Logger
	raft    *raft.Raft
	trans   *transport
	stream  *streamLayer
	acks    *ackTable
	logs    *meteredLogs
	metrics *metrics

	readyTerm     atomic.Uint64 // the newest term that this node led and whose leader command it has applied
	roleChanged   broadcast     // when this node starts or stops leading, or becomes ready
	leaderChanged broadcast     // when the result of Leader changes
	leadersSeen   atomic.Uint64

	queue     queue
	rounds    *Rounds
	kick      chan struct{} // holds a token while raft should send heartbeats at once
	keep      logKeeper
	ceiling   atomic.Uint64               // the value of logs.bytes from which entries wait; see backlog.go
	lastBatch atomic.Pointer[time.Time]   // when the last entry of commands was done
	echo      atomic.Bool                 // see isEcho; for the newest entry of commands
	heard     atomic.Pointer[time.Time]   // when the last message of a leader came, or when this server started
	dead      atomic.Pointer[tenure]      // the leader that runFailover can't reach and is replacing; nil if there is none
	stood     atomic.Uint64               // the last term whose leader this server tried to replace
	resigned  atomic.Pointer[resignation] // see Resign

	staleQuorum atomic.Bool // this server is a candidate, and has taken entries or a snapshot; see votes
	refused     atomic.Bool // see refusedElections

	survey     survey
	lostWrites atomic.Bool // see checkLeader

	transferMu sync.Mutex // held while a leadership transfer runs
	blocked    transferStall

	fatalOnce sync.Once
	ctx       context.Context // ends when Shutdown begins to stop the goroutines
	cancel    context.CancelFunc
	runMu     sync.Mutex // held while a goroutine starts and while cancel is called
	wg        sync.WaitGroup
	stopOnce  sync.Once
	stopped   chan struct{} // closed when Shutdown has finished
	stopErr   error
}

// Open recovers this server from its stores and starts it. On error it stops everything that it has started.
// The stores belong to the caller and stay open.
func Open(cfg Config) (*Consensus, error) {
	if cfg.ServerID == "" || len(cfg.ServerID) > peer.MaxNameBytes {
		return nil, fmt.Errorf("open consensus: the server id must have 1 to %d bytes", peer.MaxNameBytes)
	}
	cfg.setDefaults()
	if err := repairBootstrap(cfg.Logs, cfg.Stable, cfg.Snapshots); err != nil {
		return nil, fmt.Errorf("open consensus: %w", err)
	}
	c := &Consensus{
		cfg:     cfg,
		log:     cfg.Logger.With("component", "consensus"),
		acks:    newAckTable(),
		rounds:  NewRounds(),
		kick:    make(chan struct{}, 1),
		logs:    newMeteredLogs(cfg.Logs, cfg.TrailingLogsBytes),
		stopped: make(chan struct{}),
	}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.metrics = newMetrics(c)
	c.survey.asked, c.survey.ends = make(chan struct{}), map[raft.ServerID]entryID{}
	c.keep.installs = map[string]*install{}
	c.queue.init(cfg.MaxInflightBytes)
	c.heard.Store(new(time.Now()))
	c.ceiling.Store(noCeiling)

	bridge := newLogBridge(c.log)
	c.stream = &streamLayer{
		Streams: cfg.Streams, ioTimeout: cfg.RPCTimeout, ended: make(chan struct{}, 1), links: make(map[string]*link),
		// A leader waits RPCTimeout for the response to a heartbeat, and sends the next one within HeartbeatTimeout.
		maxQuiet: cfg.RPCTimeout + cfg.HeartbeatTimeout,
	}
	c.trans = newTransport(c, bridge)

	notify := make(chan bool, 64)
	rc := raft.DefaultConfig()
	rc.LocalID = raft.ServerID(cfg.ServerID)
	rc.HeartbeatTimeout, rc.ElectionTimeout, rc.LeaderLeaseTimeout = cfg.HeartbeatTimeout, cfg.ElectionTimeout, cfg.LeaseTimeout
	rc.CommitTimeout = cfg.HeartbeatTimeout / 2 // only for retries: couriers and heartbeats carry the commit index
	rc.MaxAppendEntries = maxAppendEntries
	rc.BatchApplyCh = false // with a buffer, some futures would never resolve after a shutdown
	rc.ShutdownOnRemove = false
	rc.SnapshotInterval, rc.SnapshotThreshold = cfg.SnapshotInterval, cfg.SnapshotThreshold
	rc.TrailingLogs = 1 // raftLogs.DeleteRange keeps more
	rc.NoSnapshotRestoreOnStart = cfg.NoSnapshotRestoreOnStart
	rc.NoLegacyTelemetry = true
	rc.NotifyCh = notify
	rc.Logger = bridge
	// rc.RestoreCommittedLogs stays off: it deadlocks and loses the configuration.

	if f, ok := cfg.FSM.(raft.BatchingFSM); ok {
		cfg.FSM = announcingFSM{backlogFSM{f, c}, c}
	}
	var err error
	c.raft, err = raft.NewRaft(rc, cfg.FSM, raftLogs{c.logs, c.trans}, &votes{StableStore: cfg.Stable, c: c}, &keepingSnapshots{cfg.Snapshots, c}, c.trans)
	if err != nil {
		c.cancel()
		_ = c.trans.Close()
		return nil, fmt.Errorf("open consensus: %w", err)
	}
	close(c.trans.ready)
	if err := cfg.Registerer.Register(c.metrics.all); err != nil { // after c.raft is set, because the gauges read it
		c.cancel()
		_ = c.raft.Shutdown().Error()
		return nil, fmt.Errorf("open consensus: register metrics: %w", err)
	}

	observed := make(chan raft.Observation, 16)
	observer := raft.NewObserver(observed, false, func(o *raft.Observation) bool {
		switch o.Data.(type) {
		case raft.RaftState:
			// raft's main loop runs this function. The candidacy has ended, and the next one computes its own quorum.
			c.staleQuorum.Store(false)
			return true
		case raft.LeaderObservation:
			return true
		}
		return false
	})
	c.raft.RegisterObserver(observer)
	c.goRun(c.trans.receive)
	c.goRun(func() { c.runObserver(observer, observed) })
	c.goRun(func() { c.runLeadership(notify) })
	c.goRun(c.runRounds)
	c.goRun(c.runKicker)
	c.goRun(c.runFailover)
	c.goRun(c.runSurvey)
	c.goRun(c.runLogKeeper)
	for range maxFlight {
		c.goRun(c.runProposer)
	}
	return c, nil
}

// repairBootstrap repairs a bootstrap that a crash interrupted between its two writes: term 1 is stored, but the
// first entry is not. raft would then neither elect a leader nor bootstrap again.
func repairBootstrap(logs raft.LogStore, stable raft.StableStore, snaps raft.SnapshotStore) error {
	term, err := stable.GetUint64([]byte("CurrentTerm"))
	if err != nil || term != 1 {
		return ignoreNotFound(err)
	}
	if vote, err := stable.GetUint64([]byte(keyVoteTerm)); ignoreNotFound(err) != nil || vote != 0 {
		return ignoreNotFound(err)
	}
	last, err := logs.LastIndex()
	if err != nil || last != 0 {
		return err
	}
	if list, err := snaps.List(); err != nil || len(list) != 0 {
		return err
	}
	return stable.SetUint64([]byte("CurrentTerm"), 0)
}

// ignoreNotFound returns nil for the "not found" error of raft's stable stores, which only its text identifies.
func ignoreNotFound(err error) error {
	if err != nil && err.Error() == "not found" {
		return nil
	}
	return err
}

// goRun starts a goroutine that Shutdown waits for. fn must return soon after c.ctx ends. After that, goRun
// starts nothing and returns false.
func (c *Consensus) goRun(fn func()) bool {
	c.runMu.Lock()
	defer c.runMu.Unlock()
	if c.ctx.Err() != nil {
		return false
	}
	c.wg.Go(fn)
	return true
}

// fatal reports the first error after which the process must be restarted.
func (c *Consensus) fatal(err error) {
	c.fatalOnce.Do(func() {
		c.log.Error("raft can't continue", "error", err)
		if c.cfg.OnFatal != nil {
			c.cfg.OnFatal(err)
		}
	})
}

// Leader returns the server id of the leader that this server knows, or "" if it knows none.
func (c *Consensus) Leader() string {
	_, id := c.raft.LeaderWithID()
	return string(id)
}

// IsLeader reports whether this server considers itself the leader. Another server may already lead a later
// term; only ReadIndex excludes that.
func (c *Consensus) IsLeader() bool { return c.raft.State() == raft.Leader }

// Term returns the current term.
func (c *Consensus) Term() uint64 { return c.raft.CurrentTerm() }

// Role returns this server's role: kv.RoleLeader, kv.RoleFollower, or kv.RoleCandidate while it knows no leader.
func (c *Consensus) Role() string {
	switch {
	case c.IsLeader():
		return kv.RoleLeader
	case c.Leader() == "":
		return kv.RoleCandidate
	}
	return kv.RoleFollower
}

// CommitIndex returns the highest index that this server knows to be committed.
func (c *Consensus) CommitIndex() uint64 { return c.raft.CommitIndex() }

// LastIndex returns the index of the last entry in this server's log or snapshot.
func (c *Consensus) LastIndex() uint64 { return c.raft.LastIndex() }

// SnapshotIndex returns the index of the newest snapshot, 0 if there is none.
func (c *Consensus) SnapshotIndex() uint64 {
	snapshot, _ := c.snapshotEnd() // zero after an error
	return snapshot.index
}

// snapshotEnd returns the last entry of the newest snapshot, or zero if there is none.
func (c *Consensus) snapshotEnd() (entryID, error) {
	list, err := c.cfg.Snapshots.List()
	if err != nil || len(list) == 0 {
		return entryID{}, err
	}
	return entryID{list[0].Term, list[0].Index}, nil
}

// LastContact returns when this leader sent the newest message that raft on server id has
// acknowledged in this term. ok is false on a server that does not lead,
// and for a server that never responded in this term.
func (c *Consensus) LastContact(id string) (sent time.Time, ok bool) {
	if !c.IsLeader() {
		return time.Time{}, false
	}
	a, ok := c.acks.get(id, c.raft.CurrentTerm())
	return a.toRaft, ok && !a.toRaft.IsZero()
}

// Match returns the highest index up to which the log of server id is known to equal this leader's. ok is false
// if this server does not lead, or if server id has confirmed nothing in this term.
func (c *Consensus) Match(id string) (index uint64, ok bool) {
	if !c.IsLeader() {
		return 0, false
	}
	if id == c.cfg.ServerID {
		return c.raft.LastIndex(), true
	}
	a, ok := c.acks.get(id, c.raft.CurrentTerm())
	return a.match, ok && a.match > 0
}

// Configuration returns the newest configuration that this server knows, which may not be committed yet. It
// never blocks.
func (c *Consensus) Configuration() []roster.Server { return describeServers(c.servers()) }

func describeServers(servers []raft.Server) []roster.Server {
	out := make([]roster.Server, len(servers))
	for i, s := range servers {
		out[i] = roster.Server{ID: string(s.ID), Addr: string(s.Address), Voter: s.Suffrage == raft.Voter}
	}
	return out
}

// HasState reports whether this server holds Raft state, because it was bootstrapped or has joined a cluster.
func (c *Consensus) HasState() bool {
	return c.raft.LastIndex() > 0 || c.raft.CurrentTerm() > 0
}
