package maintenance

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/kv"
)

// Store is the part of package replica that the jobs need.
type Store interface {
	// Propose replicates a command. This node must lead. An error of the state machine is in the result.
	Propose(ctx context.Context, cmd []byte) (fsm.Result, error)
	// Confirm waits like a renewal: until a quorum has confirmed that this node leads, and it has applied the committed log.
	Confirm(ctx context.Context) error
	// Barrier waits until this node, which must lead but need not be ready, has applied its whole log.
	Barrier(ctx context.Context) error
	// Reserve reserves disk space for t, if there is enough. The caller must call release with the error of the proposal.
	Reserve(t kv.Txn) (release func(error), ok bool, err error)
	// Survey calls statuses, records the free space of the voters and returns the result.
	Survey(statuses func() []cluster.ServerStatus) []cluster.ServerStatus
	QuorumFull() bool // whether too few voters had free space at the last Survey
	DiskFull() bool   // whether this node's disk is nearly full
	Settings() kv.ClusterSettings
}

// Config holds the settings of Start. replica.Config documents them.
type Config struct {
	ServerID, ClusterName string
	Settings              kv.ClusterSettings
	ScrubInterval         time.Duration
	FSM                   *fsm.FSM
	Cluster               *cluster.Cluster
	OnFatal               func(error)
	WallClock             func() time.Time
	Logger                *slog.Logger
	// TakingOver, if not nil, reports whether clients are kept out until the cluster has the data of etcd.
	TakingOver func() bool
}

// Jobs runs the background jobs of one node. It is safe for concurrent use.
type Jobs struct {
	cfg        Config
	store      Store
	life       context.Context
	differ     atomic.Int64  // see DifferentDigests
	handedOver atomic.Int64  // when this node last tried to transfer leadership, in UnixNano
	windowRoom atomic.Uint64 // at the last Survey
	// restart is the time in the last LeaderCommand, if that came from the wall clocks.
	restart atomic.Pointer[clockReading]

	preferring sync.Mutex // held by the preferLeaders of one term at a time
	preference preference

	mu      sync.Mutex
	endTerm context.CancelFunc // ends the leader's jobs
	logged  kv.ClusterSettings // the settings at the last LogSettings
	wg      sync.WaitGroup
}

// Start starts the jobs of every node. All jobs end when life ends.
func Start(life context.Context, store Store, cfg Config) *Jobs {
	j := &Jobs{cfg: cfg, store: store, life: life, endTerm: func() {}}
	j.windowRoom.Store(windowRoom(nil))
	for _, run := range []func(){j.trim, j.scrub, j.compareDigests} {
		j.wg.Go(run)
	}
	return j
}

// Wait blocks until all jobs have ended.
func (j *Jobs) Wait() { j.wg.Wait() }

// Duty returns the name of the node that runs a task for the whole cluster, such as a scheduled backup. number counts the
// tasks. The healthy voters take turns; the leader runs a task only if it is alone.
func Duty(servers []cluster.ServerStatus, leader string, number uint64) string {
	var names []string
	for _, s := range servers {
		if s.Voter && s.Answered && s.Install == nil && s.Name != leader {
			names = append(names, s.Name)
		}
	}
	if len(names) == 0 {
		return leader
	}
	slices.Sort(names)
	return names[number%uint64(len(names))]
}
