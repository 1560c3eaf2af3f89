package takeover

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"os"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/errgroup"

	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/internal/state/setup"
	"github.com/settkv/sett/internal/transfer/etcd/etcdauth"
	"github.com/settkv/sett/internal/transfer/etcd/etcdimport"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/replica"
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
	changes, err := etcdauth.ToSett(t.state.Auth)
	if err != nil {
		return err
	}
	if err := n.Replica().Own().Enroll(ctx, t.Members, &kv.Trace{}); err != nil { // it also waits for the feature level
		return err
	}
	has, err := n.Replica().Own().AccessState(ctx, &kv.Trace{}) // it also brings this node up to date
	if err != nil {
		return err
	}
	session, info := n.Replica().UntilOpen(), n.FSM().Info()
	if err := t.copyKeys(ctx, session, info); err != nil {
		return err
	}
	for _, c := range setup.NewPlan(setup.Destination{Access: has, Level: info.Level}, changes).Changes {
		if n.FSM().Info().EtcdID != 0 { // below the fourth feature level, Apply does not check this
			return nil
		}
		if _, err := session.ChangeAccess(ctx, c, kv.Idempotency{}, &kv.Trace{}); err != nil {
			return fmt.Errorf("copy the users and roles: %w", err)
		}
	}
	if err := renewLeases(ctx, n.Replica().Own(), t.state.Leases); err != nil {
		return err
	}
	return n.Replica().CompleteTakeover(ctx, t.data.Cluster, t.data.AppliedTerm, t.data.Applied)
}

// copyKeys restores keys and leases into a cluster in the state has.
func (t *Takeover) copyKeys(ctx context.Context, to *replica.Session, has fsm.Info) error {
	switch rev := t.state.Revision; {
	case rev > 1 && has.Oldest == rev: // an earlier attempt has restored them
		return nil
	case has.Revision > rev:
		return fmt.Errorf("the cluster has other data, of revision %d: start all members; if all run, stop them, "+
			"and move everything but member/ out of their data directories", has.Revision)
	}
	if err := os.MkdirAll(t.tempDir(), 0o700); err != nil {
		return err
	}
	defer os.RemoveAll(t.tempDir())
	src, err := etcdimport.OpenAt(ctx, databaseIn(t.cfg.Dir), t.tempDir(), t.state)
	if err != nil {
		return err
	}
	defer src.Close()
	if t.state.Revision > 1 {
		_, err := to.RestoreExactly(ctx, database{src}, &kv.Trace{})
		return err
	}
	for src.Next() { // etcd has never had a key, and no restore can have the revision of a new cluster
		e := src.Entry()
		_, _, _, err := to.Grant(ctx, e.Item.Lease, e.LeaseTTL, kv.Idempotency{}, &kv.Trace{})
		if err != nil && kv.AsError(err).Reason != kv.ReasonLeaseExists {
			return err
		}
	}
	return src.Err()
}

// database makes a source restorable.
type database struct{ *etcdimport.Source }

// SHA256 is the same for all members, so that a second restore of one revision counts as a retry.
func (database) SHA256() [sha256.Size]byte { return sha256.Sum256([]byte("etcd")) }

// renewLeases gives back the time of the copy, in which the leader has ended no lease. The shortest leases come last.
func renewLeases(ctx context.Context, own *replica.Session, seconds map[kv.LeaseID]int64) error {
	renewals, ctx := errgroup.WithContext(ctx)
	renewals.SetLimit(renewalsInFlight)
	longestFirst := func(a, b kv.LeaseID) int { return cmp.Compare(seconds[b], seconds[a]) }
	for _, id := range slices.SortedFunc(maps.Keys(seconds), longestFirst) {
		renewals.Go(func() error {
			_, _, err := own.Renew(ctx, id, &kv.Trace{})
			if err != nil && kv.AsError(err).Reason != kv.NoLease(id).Reason { // another member's copy may lack it
				return fmt.Errorf("renew the lease %s: %w", id, err)
			}
			return nil
		})
	}
	return renewals.Wait()
}
