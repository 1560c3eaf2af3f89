package takeover

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/settkv/sett/cmd/sett/standin/datadir"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/node"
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
	for pause := time.Duration(0); wait.For(ctx, pause); {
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
	return false, t.copyIfChosen(ctx, n)
}

// copyIfChosen copies this member's data, or says what the member waits for.
func (t *Takeover) copyIfChosen(ctx context.Context, n *node.Node) error {
	present := t.peers(ctx, n)
	switch chosen, err := choose(present); {
	case err != nil:
		t.say(err.Error())
	case chosen.Member != t.data.Member:
		t.say(fmt.Sprintf("the cluster is taking over the data of etcd's member %x; its log shows the progress",
			chosen.Member))
	default:
		if others := differing(chosen, present); len(others) > 0 {
			t.cfg.Logger.Warn("members of etcd have other data than the majority, and get the majority's",
				"members", listIDs(others))
		}
		t.say("the cluster is taking over the data of etcd from this member")
		if err := t.copy(ctx, n); n.FSM().Info().EtcdID == 0 { // otherwise some member has completed its copy
			return err
		}
	}
	return nil
}
