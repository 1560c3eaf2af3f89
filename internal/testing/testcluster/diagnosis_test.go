package testcluster

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/internal/testing/long"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
)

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

	must(t, node.Recover(t.Context(), recovered.cfg.DataDir, nil))
	must(t, recovered.Start())
	h := awaitHealth(t, c, left, "", func(h kv.ClusterHealth) bool { return len(h.Nodes) == 3 && h.Nodes[1].OtherCluster != "" })
	if !strings.Contains(h.Nodes[2].Problem, "don't start it with its old data") {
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
