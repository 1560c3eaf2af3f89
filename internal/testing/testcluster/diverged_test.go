package testcluster

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/replica"
)

// TestNodeWithOtherDataIsRebuilt: one node receives another value than the others, because the network changes it on the
// way. The node notices that, whether it follows or leads, stops, and its next start makes it a new server with the correct
// data.
func TestNodeWithOtherDataIsRebuilt(t *testing.T) {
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
				_, err := leader.Running().Replica().Own().Transfer(t.Context(), victim.ID, &kv.Trace{})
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
