package testcluster

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/settkv/sett/cluster/replica"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/test/long"
)

// TestNodeWithOtherDataIsRebuilt: one node receives another value than the others, because the network changes it on the
// way. The node notices that, whether it follows or leads, stops, and its next start makes it a new server with the correct
// data.
func TestNodeWithOtherDataIsRebuilt(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for _, leads := range []bool{false, true} {
		t.Run(fmt.Sprintf("leads=%v", leads), func(t *testing.T) {
			t.Parallel()
			c := startSteady(t, 3, seedOf(t))
			leader := c.Leader()
			victim := c.except(leader)[0]
			old := victim.Running().ServerID()
			changed := make(chan struct{}, 100)
			c.Net.Tamper(leader.ID, victim.ID, func(b []byte) {
				if i := bytes.Index(b, []byte("the valid value")); i >= 0 {
					copy(b[i:], "the wrong value")
					changed <- struct{}{}
				}
			})
			put(t, c, leader, "k", "the valid value")
			<-changed
			c.Net.Tamper(leader.ID, victim.ID, nil)
			if leads {
				err := changeMembers(t.Context(), own(leader), replica.MemberChange{Transfer: &victim.ID})
				must(t, err)
			}
			awaitClosed(t, victim.Running().Done(), 30*time.Second, "the node did not notice that its data differs")
			if err := victim.Running().Err(); !errors.Is(err, replica.ErrDiverged) {
				t.Fatalf("the node stopped because of: %v", err)
			}
			a, err := c.Do(t.Context(), victim, Request{Method: http.MethodGet, Path: "/v1/kv/k?consistency=stale"})
			if err == nil && a.Status < 500 {
				t.Errorf("the node still serves reads: %d %s", a.Status, a.Body)
			}
			if err := victim.Stop(); !errors.Is(err, replica.ErrDiverged) {
				t.Fatal(err)
			}
			must(t, victim.Start())
			c.AwaitReady(60 * time.Second)
			if victim.Running().ServerID() == old {
				t.Error("the node kept its identity and its data")
			}
			wantMovedAside(t, victim, 1)
			sameContent(t, c)
		})
	}
}

// One node gets a wrong value and leads. Another node loses its disk and installs the leader's snapshot. The two agree with
// each other, but the third node has the only correct data and must keep it.
func TestCopiesDoNotOutvoteAnIntactNode(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := startSteady(t, 3, seedOf(t), func(n *Node) { n.cfg.TrailingLogs = 1 })
	intact := c.Leader()
	others := c.except(intact)
	wrong, copied := others[0], others[1]
	must(t, copied.Stop(), os.RemoveAll(copied.cfg.DataDir))
	c.Net.Tamper(intact.ID, wrong.ID, func(b []byte) { copy(b, bytes.ReplaceAll(b, []byte("the valid value"), []byte("the wrong value"))) })
	put(t, c, intact, "k", "the valid value")
	c.Net.Tamper(intact.ID, wrong.ID, nil)
	takeSnapshot(t, c, wrong, intact.Running().FSM().Info().Applied)
	c.Net.Block(intact.ID, copied.ID)
	must(t, copied.Start())
	c.Await(60*time.Second, "an install from "+wrong.ID, func() error {
		if copied.hasLogged("installed snapshot is in use") {
			return nil
		}
		var err error
		if r := intact.Running(); r.Consensus().IsLeader() {
			err = changeMembers(t.Context(), r.Replica().Own(), replica.MemberChange{Transfer: &wrong.ID})
		}
		return errors.Join(errors.New("there is none"), err)
	})
	c.Net.Unblock(intact.ID, copied.ID)
	c.AwaitReady(60 * time.Second)
	c.until(30*time.Second, "the copy to vote", func() bool {
		votes := func(s roster.Server) bool { return s.ID == copied.Running().ServerID() && s.Voter }
		return slices.ContainsFunc(intact.Running().Consensus().Configuration(), votes)
	})

	// An outvoted node stops a fraction of a second after the first comparison that shows the difference.
	r := intact.Running()
	c.Await(30*time.Second, "the intact node to see the difference", func() error {
		if n := r.Replica().Jobs().DifferentDigests(); n != 2 {
			return fmt.Errorf("%d nodes differ", n)
		}
		return nil
	})
	select {
	case <-r.Done():
		t.Fatalf("the intact node stopped: %v", r.Err())
	case <-time.After(3 * time.Second):
	}
	if !copied.Running().FSM().IsCopy() {
		t.Error("the copy of the wrong data is confirmed")
	}
}

// A copy that agrees with the other nodes gets its vote, or no cluster with a rebuilt node could ever outvote a wrong one.
func TestCopyIsConfirmedByTheOthers(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := startSteady(t, 3, seedOf(t), func(n *Node) { n.cfg.TrailingLogs = 1 })
	leader := c.Leader()
	copied := c.except(leader)[0]
	must(t, copied.Stop())
	putMany(t, c, 5, leader)
	for _, n := range c.except(copied) {
		takeSnapshot(t, c, n, leader.Running().FSM().Info().Applied)
	}
	must(t, copied.Start())
	c.until(30*time.Second, "a confirmed copy", func() bool {
		return copied.hasLogged("installed snapshot is in use") && !copied.Running().FSM().IsCopy()
	})
}
