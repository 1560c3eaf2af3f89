package main

import (
	"context"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/testing/faultnet"
	"github.com/settkv/sett/kv"
)

// surveyOf returns a survey of members that are written as ID, with the suffixes ! for down, ? for a nonvoter and * for the leader.
func surveyOf(members string) survey {
	r := client.EndpointReport{Cluster: &kv.ClusterInfo{}, Health: &kv.ClusterHealth{Quorum: true}}
	for _, m := range strings.Fields(members) {
		id := strings.TrimRight(m, "!?*")
		if strings.Contains(m, "*") {
			r.Cluster.Leader = id
		}
		r.Cluster.Members = append(r.Cluster.Members, kv.Member{ID: id, ServerID: id, Voter: !strings.Contains(m, "?")})
		r.Health.Nodes = append(r.Health.Nodes, kv.NodeReport{ID: id, ServerID: id, Responded: !strings.Contains(m, "!")})
	}
	return survey{best: &r}
}

func TestScaleDownChoosesASafeOrder(t *testing.T) {
	t.Parallel()
	const waits = "(waits)"
	for _, c := range []struct {
		count         int
		members, want string
	}{
		{3, "s-0* s-1 s-2", ""},
		{3, "s-0* s-1 s-2 s-03 s--3 s-+3 s-3x s-far-3 7", ""},
		{3, "s-0 s-1 s-2 s-3* s-4", "s-4"},
		{3, "s-0 s-1 s-2 s-3*", "s-3"},
		{3, "s-0* s-1 s-2! s-3 s-10!", "s-10"},
		{3, "s-0* s-1! s-2! s-3 s-4", waits},
		{3, "s-0* s-1? s-2! s-3 other", waits},
		{3, "s-0* s-1? s-2!? s-3?", "s-3"},
		{1, "s-0! s-1* s-2", waits},
		{1, "s-0 s-1* s-2", "s-2"},
	} {
		got, err := (&scaler{name: "s", count: c.count}).nextRemoval(surveyOf(c.members))
		if err != nil {
			got = waits
		}
		if got != c.want {
			t.Errorf("from %s to %d nodes: got %q (%v), want %q", c.members, c.count, got, err, c.want)
		}
	}
}

// scalerAt returns a scaler of the nodes s-0 and so on, and its client. hosts stands in for DNS.
func scalerAt(t *testing.T, endpoint string, count int, hosts map[string]string) (*scaler, *client.Client) {
	a := &app{out: io.Discard, err: io.Discard, environ: []string{"SETT_ENDPOINTS=" + endpoint, "SETT_TIMEOUT=1m"}}
	s := &scaler{conn: a.connectionFlags(&cobra.Command{}), name: "s", count: count, domain: "test", joined: map[string]bool{}}
	s.lookup = func(_ context.Context, host string) ([]string, error) {
		if ip := hosts[host]; ip != "" {
			return []string{ip}, nil
		}
		_, broken := hosts[host]
		return nil, &net.DNSError{Name: host, IsNotFound: !broken}
	}
	cl, err := s.conn.dial()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cl.Close() })
	return s, cl
}

func TestScaleDownWithoutQuorumNeedsProofThatNoNodeLeaves(t *testing.T) {
	t.Parallel()
	leaderless := viewer{id: "s-0", cluster: "c", members: []string{"s-0", "s-1", "s-2"}}.start(t)
	for _, endpoint := range []string{faultnet.DeadAddr(t), leaderless} {
		for name, hosts := range map[string]map[string]string{
			"no node": nil, "a node": {"s-1.test": "127.0.0.1"}, "a later node": {"s-2.test": "127.0.0.1"}, "DNS fails": {"s-1.test": ""},
		} {
			s, cl := scalerAt(t, endpoint, 1, hosts)
			if done, err := s.down(t.Context(), cl); done != (hosts == nil) || done != (err == nil) {
				t.Errorf("%s, at %s: done %t, %v", name, endpoint, done, err)
			}
		}
	}
}

func TestScaleRejectsBadArguments(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{{"down", "s", "0"}, {"down", "s", "x"}, {"down", "s", "100"}, {"down", "", "3"}, {"up", "s", "3"}} {
		if r := sett(t, "", []string{"SETT_ENDPOINTS=" + faultnet.DeadAddr(t)}, append([]string{"scale"}, args...)...); r.code != exitUsage {
			t.Errorf("%q: %+v", args, r)
		}
	}
}
