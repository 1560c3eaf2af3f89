package testcluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
)

// TestRecoverLostQuorum loses three of five nodes for good and recovers the cluster from the survivor with the newest
// entry. The other survivor joins it as a new server. A lost node that returns is rejected.
func TestRecoverLostQuorum(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := Start(t, 5, seedOf(t))
	newest, older, lost := c.Nodes[0], c.Nodes[1], c.Nodes[2:]
	put(t, c, newest, "early", "v")
	must(t, older.Stop())
	putMany(t, c, 50, lost[0])
	old := lost[0].Running().FSM().Info().ClusterID
	want := kv.Revision(0) // of the last write; the leader has applied it
	for _, n := range c.Nodes {
		if r := n.Running(); r != nil {
			want = max(want, r.FSM().Info().Revision)
		}
	}
	atLeast(c, 20*time.Second, "the survivor to have all writes", want, func() kv.Revision {
		return newest.Running().FSM().Info().Revision
	})
	for _, n := range lost {
		must(t, n.Kill())
	}
	must(t, newest.Stop())

	var found [][2]uint64 // term and index
	for _, n := range []*Node{newest, older} {
		before := check.Files(t, n.cfg.DataDir)
		term, index, err := node.LastEntry(n.cfg.DataDir, nil)
		must(t, err)
		if !maps.Equal(before, check.Files(t, n.cfg.DataDir)) {
			t.Errorf("reading the directory of %s has changed it", n.ID)
		}
		found = append(found, [2]uint64{term, index})
	}
	if slices.Compare(found[0][:], found[1][:]) <= 0 {
		t.Errorf("the last entries are %v, but %s has more of them", found, newest.ID)
	}
	must(t, (node.Recovery{Dir: newest.cfg.DataDir}).Run(t.Context()))
	must(t, newest.Start())
	put(t, c, newest, "after", "v")
	if got := newest.Running().FSM().Info(); got.Revision <= want || got.Keys != 52 || got.ClusterID == old {
		t.Errorf("the recovered node has %d keys at revision %d, want 52 after %d; its cluster is %s, the old one was %s",
			got.Keys, got.Revision, want, got.ClusterID, old)
	}

	must(t, os.RemoveAll(older.cfg.DataDir))
	must(t, older.Start())
	all := c.Nodes
	c.Nodes = []*Node{newest, older}
	c.AwaitReady(30 * time.Second)
	sameContent(t, c)
	c.Nodes = all

	term, servers := newest.Running().Consensus().Term(), newest.Running().Consensus().Configuration()
	if len(servers) != 2 {
		t.Errorf("the servers are %v", servers)
	}
	must(t, lost[0].Start())
	c.until(20*time.Second, "the lost node to be rejected", func() bool {
		return newest.hasLogged("refused a connection from another cluster")
	})
	put(t, c, older, "later", "v")
	if a, err := c.Do(t.Context(), lost[0], Request{Method: http.MethodGet, Path: "/v1/kv/later?timeout=100ms"}); err != nil || a.Status != http.StatusServiceUnavailable {
		t.Errorf("the lost node returns %d %s, %v", a.Status, a.Body, err)
	}
	r := newest.Running().Consensus()
	if !r.IsLeader() || r.Term() != term || !slices.Equal(r.Configuration(), servers) {
		t.Errorf("the lost node has disturbed the cluster: term %d, was %d; servers %v, were %v", r.Term(), term, r.Configuration(), servers)
	}
}

// awaitHealth waits until n collects a health that ok accepts.
func awaitHealth(t *testing.T, c *Cluster, n *Node, token string, ok func(kv.ClusterHealth) bool) (h kv.ClusterHealth) {
	t.Helper()
	c.Await(30*time.Second, "the health of the cluster", func() error {
		a, err := c.Do(t.Context(), n, Request{Method: http.MethodGet, Path: "/v1/cluster?health=1", Header: as(token)})
		var body struct{ Health kv.ClusterHealth }
		if err != nil || a.Status != http.StatusOK || json.Unmarshal(a.Body, &body) != nil || !ok(body.Health) {
			return fmt.Errorf("%d %s, error %v", a.Status, a.Body, err) //nolint:errorlint // err may be nil
		}
		h = body.Health
		return nil
	})
	return h
}

func complete(h kv.ClusterHealth) bool {
	return h.Quorum && len(h.Nodes) > 0 && !slices.ContainsFunc(h.Nodes, func(n kv.NodeReport) bool { return n.Status == nil })
}

func TestCollectedHashesNeedThePermissionDebug(t *testing.T) {
	t.Parallel()
	c := Start(t, 1, seedOf(t))
	n := c.Nodes[0]
	put(t, c, n, "k", "v")
	enableTokens(t, n)
	changeAccess(t, n, kv.AccessChange{
		SetPolicy: &kv.Policy{Name: "none"}, SetToken: &kv.Token{Name: "app", Policy: "none", Hash: kv.HashToken("app")},
	})
	for token, sees := range map[string]bool{"admin": true, "app": false} {
		if d := awaitHealth(t, c, n, token, complete).Nodes[0].Status.Digest; (d.Hash != "") != sees || (d.ContentHash != "") != sees {
			t.Errorf("%s gets the digest %+v", token, d)
		}
	}
}

func TestNodeExplainsLostQuorumAndRecovery(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := Start(t, 3, seedOf(t))
	left, recovered := c.Nodes[0], c.Nodes[1]
	for i, n := range awaitHealth(t, c, left, "", complete).Nodes {
		if n.Status.ID != c.Nodes[i].ID {
			t.Errorf("the status of %s is that of %s", c.Nodes[i].ID, n.Status.ID)
		}
	}
	put(t, c, recovered, "k", "v")
	for _, n := range c.Nodes[1:] {
		must(t, n.Stop())
	}
	awaitHealth(t, c, left, "", func(h kv.ClusterHealth) bool {
		if h.Quorum {
			t.Error("one of three voters confirms a quorum")
		}
		return strings.Contains(h.Reason, "1 of 3 voters respond")
	})

	must(t, (node.Recovery{Dir: recovered.cfg.DataDir}).Run(t.Context()))
	must(t, recovered.Start())
	h := awaitHealth(t, c, left, "", func(h kv.ClusterHealth) bool { return len(h.Nodes) == 3 && h.Nodes[1].OtherCluster != "" })
	if !strings.Contains(h.Nodes[2].Problem, "unless its cluster has been recovered") {
		t.Errorf("the advice for the third voter is %q", h.Nodes[2].Problem)
	}
	for _, path := range []string{"/readyz", "/v1/kv/k?timeout=100ms"} {
		c.Await(30*time.Second, path+" to name the recovery", func() error {
			a, err := c.Do(t.Context(), left, Request{Method: http.MethodGet, Path: path})
			if body := string(a.Body); err == nil && (!strings.Contains(body, "n2 was made a new cluster") || strings.Contains(body, "missing voters")) {
				return fmt.Errorf("%d %s", a.Status, body)
			}
			return err
		})
	}
}

func TestRecoveryBesideAMajorityIsGraveThere(t *testing.T) {
	t.Parallel()
	c := Start(t, 3, seedOf(t))
	stays, recovered := c.Nodes[0], c.Nodes[2]
	put(t, c, recovered, "k", "v")
	must(t, recovered.Stop())
	must(t, (node.Recovery{Dir: recovered.cfg.DataDir}).Run(t.Context()))
	must(t, recovered.Start())
	awaitHealth(t, c, stays, "", func(h kv.ClusterHealth) bool {
		return slices.ContainsFunc(h.Findings, func(f kv.Finding) bool {
			return f.Code == "several-clusters" && f.Gravity == kv.GravityGrave && f.Node == recovered.ID
		})
	})
}

func TestOldMajorityThatReturnsTakesNoWrites(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := Start(t, 3, seedOf(t))
	old, recovered := c.Nodes[:2], c.Nodes[2]
	for _, n := range c.Nodes {
		must(t, n.Stop())
	}
	must(t, (node.Recovery{Dir: recovered.cfg.DataDir}).Run(t.Context()))
	must(t, recovered.Start())
	awaitPut := func(n *Node, want int, text string) {
		t.Helper()
		c.Await(30*time.Second, "a put at "+n.ID, func() error {
			a, err := c.Do(t.Context(), n, Request{Method: http.MethodPut, Path: "/v1/kv/k?timeout=1s"})
			if err == nil && (a.Status/100 != want/100 || !strings.Contains(string(a.Body), text)) {
				return fmt.Errorf("%d %s", a.Status, a.Body)
			}
			return err
		})
	}
	awaitPut(recovered, http.StatusOK, "")
	for _, n := range old {
		must(t, n.Start())
	}
	c.Await(30*time.Second, "the old cluster's election", func() error {
		if old[0].Running().Consensus().Leader() == "" {
			return errors.New("no leader")
		}
		return nil
	})
	for _, n := range old {
		awaitPut(n, http.StatusServiceUnavailable, "so this node takes no writes")
	}
	// restart stops the nodes, deletes the marks of the first few, and starts them.
	restart := func(nodes []*Node, unmarked int) {
		for _, n := range nodes {
			must(t, n.Stop())
		}
		for _, n := range nodes[:unmarked] {
			marks, err := filepath.Glob(filepath.Join(n.cfg.DataDir, "replaced-*"))
			if err != nil || len(marks) != 1 {
				t.Fatalf("%s has the marks %v: %v", n.ID, marks, err)
			}
			must(t, os.Remove(marks[0]))
		}
		for _, n := range nodes {
			must(t, n.Start())
		}
	}
	awaitFinding := func(n *Node) {
		c.Await(30*time.Second, n.ID+" to refuse by itself", func() error {
			a, err := c.Do(t.Context(), n, Request{Method: http.MethodGet, Path: "/v1/status"})
			if err == nil && !strings.Contains(string(a.Body), "several-clusters") {
				return errors.New(string(a.Body))
			}
			return err
		})
	}
	for _, n := range old {
		awaitFinding(n)
	}
	must(t, recovered.Stop())
	restart(old[:1], 1) // the other one has had a leader lately
	awaitFinding(old[0])
	awaitPut(old[0], http.StatusServiceUnavailable, "another member was made a new cluster")
	restart(old, 0)
	for _, n := range old {
		awaitPut(n, http.StatusServiceUnavailable, "another member was made a new cluster")
	}
	restart(old, len(old))
	for _, n := range old {
		awaitPut(n, http.StatusOK, "")
	}
}

func TestMajorityBesideAMistakenRecoveryOutlastsARestart(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := Start(t, 3, seedOf(t))
	restarts, stays := c.Nodes[0], c.Nodes[1]
	recovered := c.Nodes[2]
	put(t, c, recovered, "k", "v")
	must(t, recovered.Stop())
	must(t, (node.Recovery{Dir: recovered.cfg.DataDir}).Run(t.Context()))
	must(t, recovered.Start())
	must(t, restarts.Stop())
	c.Await(30*time.Second, "the loss of the leader", func() error {
		if stays.Running().Consensus().Leader() != "" {
			return errors.New("it has one")
		}
		return nil
	})
	must(t, restarts.Start())
	c.AwaitReady(30 * time.Second)
}
