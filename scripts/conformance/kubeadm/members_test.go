package kubeadm

import (
	"context"
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/settkv/sett/scripts/conformance/rig"
)

// TestJoinAndReset grows a control plane to three members, and shrinks it to the last one. After each change, all members must
// pass their probes, list each other as voters with their first ids, and have the writes of all steps.
func TestJoinAndReset(t *testing.T) {
	s := isolate(t, "kubeadm")
	if s == nil {
		return
	}
	want, steps := identity{Members: map[string]member{}}, 0
	check := func(nodes []*node) {
		t.Helper()
		steps++
		nodes[0].call("a write", func(ctx context.Context, client *clientv3.Client) error {
			_, err := client.Put(ctx, fmt.Sprint("step/", steps), "")
			return err
		})
		for _, n := range nodes {
			n.awaitProbes()
			if diff := cmp.Diff(want, n.identity()); diff != "" {
				t.Fatalf("after step %d, %s lists other members (-want +got):\n%s", steps, n.name(), diff)
			}
			if keys := n.store().Keys; len(keys) != steps {
				t.Fatalf("after step %d, %s has the keys %v", steps, n.name(), keys)
			}
		}
	}
	for i := range 3 {
		n := s.newNode(rig.Program(t))
		if i == 0 {
			n.found()
			want.Cluster = n.identity().Cluster
		} else {
			n.join()
		}
		want.Members[n.name()] = member{ID: n.identity().Members[n.name()].ID, PeerURLs: []string{n.peerURL()}, ClientURLs: []string{n.clientURL()}}
		check(s.nodes)
	}
	// An upgrade restarts the first member, whose flags name only itself.
	_ = s.nodes[0].process.Stop() // etcd ends by the signal
	s.nodes[0].start()
	check(s.nodes)
	for i, n := range s.nodes[:2] {
		n.reset()
		delete(want.Members, n.name())
		check(s.nodes[i+1:])
	}
}
