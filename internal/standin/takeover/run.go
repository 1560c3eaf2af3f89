package takeover

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/internal/cli/etcdimport"
	"github.com/settkv/sett/internal/front/etcdauth"
	"github.com/settkv/sett/internal/standin/datadir"
	"github.com/settkv/sett/internal/state/setup"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/replica"
)

const (
	checkEvery = 50 * time.Millisecond
	// retryAfter follows a failed copy, which may have read the whole database.
	retryAfter = 3 * time.Second
)

// Run blocks until the cluster of n has etcd's data and n serves clients, or until ctx ends. The node's readiness tells what it
// waits for.
func (t *Takeover) Run(ctx context.Context, n *node.Node) {
	_ = os.RemoveAll(t.tempDir()) // a crash leaves it, and it only takes space
	for pause := time.Duration(0); sleep.For(ctx, pause); {
		done, err := t.step(ctx, n)
		switch pause = checkEvery; {
		case done:
			t.cfg.Logger.Info("the cluster has taken over the data of etcd, whose files are now in before-sett-TIME",
				"revision", n.Replica().Revision())
			t.say("")
			return
		case err != nil && ctx.Err() == nil:
			t.cfg.Logger.Error("can't take over the data of etcd; retrying", "error", err)
			t.say("the cluster can't take over the data of etcd: " + err.Error())
			pause = retryAfter
		}
	}
}

func (t *Takeover) step(ctx context.Context, n *node.Node) (done bool, err error) {
	switch id := n.FSM().Info().EtcdID; {
	case id == t.data.Cluster:
		return t.complete(ctx, n)
	case id == 0 && t.dir.Fenced: // the node is applying its log again
		return false, nil
	case id != 0:
		return false, fmt.Errorf("the other members continue etcd's cluster %x, and this member's files are of %x: restore the same snapshot on all members, "+
			"or move member/ and %s away", id, t.data.Cluster, datadir.RecordName)
	}
	if _, ok := n.Replica().Leader(); !ok {
		return false, nil
	}
	switch member, err := choose(t.peers(ctx, n)); {
	case err != nil:
		t.say(err.Error())
	case member != t.data.Member:
		t.say(fmt.Sprintf("the cluster is taking over the data of etcd's member %x, which is the newest; its log shows the progress", member))
	default:
		t.say("the cluster is taking over the data of etcd from this member")
		return false, t.copy(ctx, n)
	}
	return false, nil
}

// errOvertaken ends a copy that another member has completed. Clients may have changed the users since.
var errOvertaken = errors.New("another member has completed the takeover")

// copy brings this member's database into the cluster.
func (t *Takeover) copy(ctx context.Context, n *node.Node) error {
	t.cfg.Logger.Info("taking over the data of etcd from this member", "revision", t.files.Revision)
	// The cluster's limits hold for new writes only.
	limits := kv.ClusterSettings{MaxKeyBytes: kv.MaxKeyBytesBound, MaxValueBytes: kv.MaxValueBytesBound}
	if err := os.MkdirAll(t.tempDir(), 0o700); err != nil {
		return err
	}
	defer os.RemoveAll(t.tempDir())
	src, err := etcdimport.OpenWith(ctx, databaseIn(t.cfg.Dir), t.tempDir(), limits)
	if err != nil {
		return err
	}
	defer src.Close()
	changes, err := etcdauth.ToSett(src.Auth())
	if err != nil {
		return err
	}
	own := n.Replica().Own()
	if err := own.Enroll(ctx, t.Members, &kv.Trace{}); err != nil { // it also waits for the feature level
		return err
	}
	if err := copyKeys(ctx, own, src, n.FSM().Info()); err != nil {
		return err
	}
	has, err := own.AccessState(ctx, &kv.Trace{})
	if err != nil {
		return err
	}
	plan := setup.NewPlan(setup.Destination{Access: has, Level: n.FSM().Info().Level}, changes)
	if err := plan.Apply(ctx, unfinished{setup.Local{Session: own}, n.FSM()}); err != nil {
		return err
	}
	return n.Replica().SetEtcdID(ctx, t.data.Cluster)
}

// unfinished is a cluster that takes changes of its users only until the takeover is complete.
type unfinished struct {
	setup.Local
	state *fsm.FSM
}

func (u unfinished) ChangeAccess(ctx context.Context, c kv.AccessChange) error {
	if u.state.Info().EtcdID != 0 {
		return errOvertaken
	}
	return u.Local.ChangeAccess(ctx, c)
}

// copyKeys restores keys and leases into a cluster in the state has.
func copyKeys(ctx context.Context, own *replica.Session, src *etcdimport.Source, has fsm.Info) error {
	switch rev := src.Header().Revision; {
	case rev == 1: // etcd has never had a key, and no restore can have the revision of a new cluster
		for src.Next() {
			e := src.Entry()
			_, _, _, err := own.Grant(ctx, e.Item.Lease, e.LeaseTTL, kv.Idempotency{}, &kv.Trace{})
			if err != nil && kv.AsError(err).Reason != kv.ReasonLeaseExists {
				return err
			}
		}
		return src.Err()
	case has.Oldest == rev: // an earlier attempt has restored them
		return nil
	case has.Revision != 1:
		return fmt.Errorf("the cluster has other data, of revision %d: stop all members, and move everything but member/ out of their data directories", has.Revision)
	}
	_, err := own.RestoreExactly(ctx, database{src}, &kv.Trace{})
	return err
}

// database makes a source restorable.
type database struct{ *etcdimport.Source }

// SHA256 is the same for all members, because any database that choose accepts has the same keys.
func (database) SHA256() [sha256.Size]byte { return sha256.Sum256([]byte("etcd")) }
