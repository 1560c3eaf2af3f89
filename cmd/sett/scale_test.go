package main

import (
	"context"
	"io"
	"net"
	"testing"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/cmd/sett/status"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/faultnet"
)

// scalerAt returns a scaler of the nodes s-0 and so on. hosts stands in for DNS.
func scalerAt(t *testing.T, endpoint string, count int, hosts map[string]string) *status.Scaler {
	a := &app{out: io.Discard, err: io.Discard, environ: []string{"SETT_ENDPOINTS=" + endpoint, "SETT_TIMEOUT=1m"}}
	conn := a.connectionFlags(&cobra.Command{})
	s := &status.Scaler{Name: "s", Count: count, Domain: "test", Log: io.Discard}
	s.Lookup = func(_ context.Context, host string) ([]string, error) {
		if ip := hosts[host]; ip != "" {
			return []string{ip}, nil
		}
		_, broken := hosts[host]
		return nil, &net.DNSError{Name: host, IsNotFound: !broken}
	}
	cl, err := conn.dial()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cl.Close() })
	s.Surveyor = conn.surveyor(cl)
	return s
}

// cancelingLog cancels a context at its first line.
type cancelingLog context.CancelFunc

func (cancel cancelingLog) Write(p []byte) (int, error) { cancel(); return len(p), nil }

func TestScaleDownWithoutQuorumNeedsProofThatNoNodeLeaves(t *testing.T) {
	t.Parallel()
	leaderless := viewer{id: "s-0", cluster: "c", members: []string{"s-0", "s-1", "s-2"}}.start(t)
	for _, endpoint := range []string{faultnet.DeadAddr(t), leaderless} {
		for name, hosts := range map[string]map[string]string{
			"no node": nil, "a node": {"s-1.test": "127.0.0.1"}, "a later node": {"s-2.test": "127.0.0.1"}, "DNS fails": {"s-1.test": ""},
		} {
			s := scalerAt(t, endpoint, 1, hosts)
			ctx, cancel := context.WithCancel(t.Context())
			s.Log = cancelingLog(cancel) // the first round ends with a line
			if members, err := s.Down(ctx); members != nil || (err == nil) != (hosts == nil) {
				t.Errorf("%s, at %s: %v, %v", name, endpoint, members, err)
			}
		}
	}
}

// A member is missing from the list as soon as its removal is proposed.
func TestScaleDownEndsOnlyAfterTheLeaderHasConfirmed(t *testing.T) {
	t.Parallel()
	for removal, done := range map[kv.Code]bool{"": true, kv.CodeNotFound: true, kv.CodeForbidden: true, kv.CodeConflict: false} {
		s := scalerAt(t, viewer{id: "s-0", cluster: "c", leader: "s-0", members: []string{"s-0"}, removal: removal}.start(t), 1, nil)
		ctx, cancel := context.WithCancel(t.Context())
		s.Log = cancelingLog(cancel)
		if _, err := s.Down(ctx); (err == nil) != done {
			t.Errorf("a removal fails with %q: %v", removal, err)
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
