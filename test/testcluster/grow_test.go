package testcluster

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
)

// A script may stop the first node as soon as all three are ready.
func TestGrownClusterIsReadyOnlyWithItsVotes(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cl := StartWith(t, 3, 1, func(n *Node) {
		n.cfg.BootstrapExpect, n.reconcile = 0, 15*time.Second // so the votes come late
		if n.ID == "n1" {
			n.cfg.BootstrapExpect = 1
		}
	})
	if cl.Nodes[1].Running().Replica().Nonvoter() && cl.Nodes[2].Running().Replica().Nonvoter() {
		t.Error("all nodes are ready, and only the first one votes")
	}
	third := cl.Nodes[2]
	change := func(r Request) {
		t.Helper()
		cl.Await(time.Minute, r.Method+" of the third member", func() error {
			a, err := cl.Do(t.Context(), cl.Nodes[0], r)
			if err == nil && a.Status/100 != 2 {
				return fmt.Errorf("%d %s", a.Status, a.Body)
			}
			return err
		})
	}
	cl.Await(time.Minute, "three voters", func() error {
		if slices.ContainsFunc(cl.Nodes, func(n *Node) bool { return n.Running().Replica().Nonvoter() }) {
			return errors.New("a node has no vote")
		}
		return nil
	})
	change(Request{Method: http.MethodDelete, Path: "/v1/cluster/members/" + third.ID})
	cl.Await(time.Minute, "the removal to fail a probe", func() error {
		if !slices.ContainsFunc(third.Running().Replica().Ready(), func(c kv.Check) bool { return !c.OK }) {
			return errors.New("the node is ready")
		}
		return nil
	})
	spec := fmt.Sprintf(`{"id":%q,"raft_addr":%q,"http_addr":%q}`, third.ID, third.cfg.RaftAddr, third.cfg.HTTPAddr)
	change(Request{Method: http.MethodPost, Path: "/v1/cluster/members", Body: spec})
	cl.AwaitReady(time.Minute)
	if third.Running().Replica().Nonvoter() {
		t.Error("a node that has joined again is ready without its vote")
	}
}
