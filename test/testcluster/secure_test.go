package testcluster

import (
	"errors"
	"testing"
	"time"

	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

func TestNoMemberOpensASecureCluster(t *testing.T) {
	t.Parallel()
	c := StartWith(t, 3, seedOf(t), func(n *Node) {
		n.cfg.ClusterSecrets, n.cfg.Secure = [][]byte{make([]byte, 32)}, n.ID == "n1"
	})
	// awaitTokens polls all nodes without a token, until each has tokens on at that access revision or later.
	awaitTokens := func(revision uint64) {
		t.Helper()
		c.Await(time.Minute, "tokens in the replicated state", func() (pending error) {
			for _, n := range c.Nodes {
				_, err := n.Running().Replica().Session(t.Context(), "")
				if err == nil || kv.AsError(err).Code != kv.CodeUnauthenticated {
					t.Fatalf("%s without a token: %v", n.ID, err)
				}
				if a := n.Running().FSM().Access(); !a.Enabled() || a.Revision() < revision {
					pending = errors.New("they are off at " + n.ID)
				}
			}
			return pending
		})
	}
	awaitTokens(0)
	disable := kv.AccessChange{Edit: &kv.AccessEdit{Kind: kv.EditDisable}}
	for _, n := range c.Nodes {
		_, err := n.Running().Replica().Own().ChangeAccess(t.Context(), disable, kv.Idempotency{}, &request.Trace{})
		if !errors.Is(err, kv.ErrConflict) {
			t.Fatalf("turn tokens off at %s: %v", n.ID, err)
		}
	}

	// A member of an older version would let the change into the log.
	before := c.Nodes[0].Running().FSM().Access().Revision()
	c.Await(time.Minute, "tokens to be turned off", func() error {
		res, _, err := c.Leader().Running().Consensus().Propose(t.Context(), fsm.EncodeAccess(disable))
		if r, ok := res.(fsm.Result); ok && r.Err != nil {
			return r.Err
		}
		return err
	})
	awaitTokens(before + 2)
}
