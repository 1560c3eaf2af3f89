package takeover

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/errgroup"

	"github.com/settkv/sett/cluster/replica"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/snapshot/restore"
	"github.com/settkv/sett/snapshot/restore/etcd"
)

// renewalsInFlight lets many renewals share a round of Raft.
const renewalsInFlight = 500

const noSpaceEnds = "etcd's alarm NOSPACE ends with the move, and Sett accepts writes while it has space"

// copy brings this member's data into the cluster. Other members may copy theirs at the same time. Their data differs
// only by writes that etcd has not acknowledged.
func (t *Takeover) copy(ctx context.Context, n *node.Node) error {
	t.cfg.Logger.Info("taking over the data of etcd from this member", "revision", t.state.Revision)
	if len(t.state.Alarmed(pb.AlarmType_NOSPACE)) > 0 {
		t.cfg.Logger.Warn(noSpaceEnds)
	}
	if err := n.Replica().Own().Enroll(ctx, t.Members, &request.Trace{}); err != nil { // it also waits for the feature level
		return err
	}
	has, err := n.Replica().Own().AccessState(ctx, &request.Trace{}) // it also brings this node up to date
	if err != nil {
		return err
	}
	if err := t.transfer(ctx, n, has); err != nil {
		return err
	}
	if err := renewLeases(ctx, n.Replica().Own(), t.state.Leases); err != nil {
		return err
	}
	return n.Replica().CompleteTakeover(ctx, t.data.Cluster, t.data.AppliedTerm, t.data.Applied)
}

// transfer brings keys, leases and users into the cluster.
func (t *Takeover) transfer(ctx context.Context, n *node.Node, existing kv.AccessState) error {
	info, rev := n.FSM().Info(), t.state.Revision
	if info.Revision > rev && (rev == 1 || info.Oldest != rev) {
		return fmt.Errorf("the cluster has other data, of revision %d: start all members; if all run, stop them, "+
			"and move member/sett and everything beside member/ out of their data directories", info.Revision)
	}
	if err := os.MkdirAll(t.tempDir(), 0o700); err != nil {
		return err
	}
	defer os.RemoveAll(t.tempDir())
	var warnings restore.Warnings
	from := etcd.NewSource(func(ctx context.Context) (*etcd.Source, error) {
		return etcd.OpenAt(ctx, databaseIn(t.cfg.Dir), t.tempDir(), t.state)
	}, t.state, &warnings)
	defer from.Close()
	to := restore.Local{Session: n.Replica().UntilOpen(), State: restore.State{
		Access: existing, RequiresTokens: existing.Enabled,
		Status: kv.Status{Revision: info.Revision, OldestRevision: info.Oldest},
	}}
	job := restore.Job{Source: from, Destination: to, Options: restore.Takeover(), Report: &warnings}
	_, err := job.Do(ctx)
	for _, text := range warnings {
		t.cfg.Logger.Warn(text)
	}
	return err
}

// renewLeases gives back the time of the copy, in which the leader has ended no lease. The shortest leases come last.
func renewLeases(ctx context.Context, own *replica.Session, seconds map[kv.LeaseID]int64) error {
	renewals, ctx := errgroup.WithContext(ctx)
	renewals.SetLimit(renewalsInFlight)
	longestFirst := func(a, b kv.LeaseID) int { return cmp.Compare(seconds[b], seconds[a]) }
	for _, id := range slices.SortedFunc(maps.Keys(seconds), longestFirst) {
		renewals.Go(func() error {
			_, _, err := own.Renew(ctx, id, &request.Trace{})
			if err != nil && kv.AsError(err).Reason != kv.NoLease(id).Reason { // another member's copy may lack it
				return fmt.Errorf("renew the lease %s: %w", id, err)
			}
			return nil
		})
	}
	return renewals.Wait()
}
