package replica

import (
	"context"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/cluster/maintenance"
	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

// ErrDiverged means that this node's data differs from that of a majority of the voters. The node must discard its data.
var ErrDiverged = maintenance.ErrDiverged

// Jobs returns this node's background jobs. The consensus layer tells them when this node leads.
func (r *Replica) Jobs() *maintenance.Jobs { return r.jobs }

// OnDuty reports whether this node runs a task for the whole cluster, such as a scheduled backup. number counts the tasks.
// During a leader change or a network partition, no node or several may be on duty.
func (r *Replica) OnDuty(ctx context.Context, number uint64) bool {
	leader, ok := r.Leader()
	ok = ok && r.Absent() == nil
	return ok && r.caughtUp.Load() != nil && maintenance.Duty(r.cluster.Statuses(ctx), leader.ID, number) == r.cfg.ID
}

// jobStore implements maintenance.Store, without adding its methods to the API of Replica.
type jobStore struct{ *Replica }

func (s jobStore) QuorumFull() bool { return s.disks.quorumFull.Load() }
func (s jobStore) DiskFull() bool   { return s.cfg.Disk.Full() }

func (s jobStore) Propose(ctx context.Context, cmd []byte) (fsm.Result, error) {
	return s.propose(ctx, command{body: cmd}, &request.Trace{})
}

func (s jobStore) Confirm(ctx context.Context) error { return s.confirmLead(ctx) }

func (s jobStore) Barrier(ctx context.Context) error { return s.consensus.Barrier(ctx) }

func (s jobStore) Reserve(t kv.Txn) (release func(error), ok bool, err error) {
	n, err := s.measure(t)
	if err == nil {
		release, ok = s.claim(n)
	}
	return release, ok, err
}

func (s jobStore) Survey(statuses func() []cluster.ServerStatus) []cluster.ServerStatus {
	return s.disks.survey(statuses)
}
