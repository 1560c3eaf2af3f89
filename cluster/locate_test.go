package cluster

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
)

// signAt serves the sign of the node that choose returns, as an HTTP port does. It returns the URL.
func signAt(t *testing.T, choose func() *testNode) string {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		c, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			return
		}
		defer c.Close()
		choose().cfg.Port.Sign().Send(c)
	}))
	t.Cleanup(s.Close)
	return s.URL
}

func TestAddressIsAskedAgainUntilTheClusterIsComplete(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	founder := func(c *Config) { c.BootstrapExpect = 3 }
	nodes := []*testNode{startNode(t, r, "n1", founder), startNode(t, r, "n2", founder)}
	var turn atomic.Int32
	balancer := signAt(t, func() *testNode { return nodes[turn.Add(1)%2] })
	n := startNode(t, r, "n3", func(c *Config) { c.BootstrapExpect, c.Join = 3, []string{balancer} })
	eventually(t, "the cluster forms", func() bool { return n.Ready()[0].OK })
}

func TestEachAddressOfANameHasItsCause(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	first := startNode(t, r, "n1", nil)
	port := strings.TrimPrefix(signAt(t, func() *testNode { return first }), "http://127.0.0.1:")
	n := startNode(t, r, "n2", func(c *Config) {
		c.Join = []string{"http://all.test:" + port, "typo.test"}
		c.Lookup = func(_ context.Context, host string) ([]netip.Addr, error) {
			if host != "all.test" {
				return nil, &net.DNSError{Name: host, Err: "no such host"}
			}
			return []netip.Addr{netip.MustParseAddr("127.0.0.9"), netip.MustParseAddr("127.0.0.1")}, nil
		}
	})
	for _, want := range []string{"n1 has no cluster either", "at 127.0.0.9 (", "typo.test does not resolve"} {
		eventually(t, want, func() bool { return detailHas(n, false, want) })
	}
}

func TestNodeWithCorruptDataFindsItsClusterByURL(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	member := form(t, r, 1)[0]
	cfg := startNode(t, r, "n2", nil).cfg
	cfg.Join = []string{signAt(t, func() *testNode { return member })}
	var ids []string
	var err error
	eventually(t, "the member's gossip names its new cluster", func() bool {
		ids, err = SeenClusters(t.Context(), cfg)
		return err != nil || len(ids) > 0
	})
	if err != nil || len(ids) != 1 || ids[0] != member.ClusterID() {
		t.Errorf("%q, %v", ids, err)
	}
}

// Containers behind port mapping often have the same address.
func TestNodesThatAdvertiseOneAddressFormNothing(t *testing.T) {
	t.Parallel()
	start := func(name string, join ...string) *testNode {
		return startNode(t, newFakeRaft(), name, func(c *Config) { c.RaftAddr, c.Join = "container:7000", join })
	}
	other := start("n2")
	n := start("n1", signAt(t, func() *testNode { return other }))
	eventually(t, "init names the shared address", func() bool {
		_, err := n.Init(t.Context(), 0)
		if err == nil {
			t.Fatal("the node has taken the other one for itself, and formed a cluster")
		}
		return strings.Contains(err.Error(), "advertises container:7000 as this one does")
	})
}
