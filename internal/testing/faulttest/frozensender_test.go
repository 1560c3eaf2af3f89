package faulttest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/settkv/sett/internal/testing/blackbox"
	"github.com/settkv/sett/internal/testing/long"
)

// TestFaultLeaderFreezesWhileItSendsASnapshot stops the leader for good in the middle of a snapshot. The receiver and the third
// node must accept writes, although the snapshot takes more than half a minute at the configured rate.
func TestFaultLeaderFreezesWhileItSendsASnapshot(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := newClusterOf(t, mustBinary(t), "--install-rate", "1MiB", "--trailing-logs", "1")
	leader := c.leader()
	ahead, behind := c.others(leader)[0], c.others(leader)[1]
	const limit = 25 * time.Second
	behind.Stop()
	for i := range 40 {
		c.insist(limit, http.MethodPut, fmt.Sprint(leader.URL, "/v1/kv/k", i), string(make([]byte, 1<<20)))
	}
	for _, n := range []*node{leader, ahead} {
		c.insist(limit, http.MethodPost, n.URL+"/v1/snapshot", "")
	}
	c.must(behind.Start())
	c.await(time.Minute, "the installation begins", func(ctx context.Context) error {
		all, err := blackbox.FetchCluster(ctx, []string{leader.URL})
		if err == nil && !slices.ContainsFunc(all.Members, func(m blackbox.Member) bool { return m.Install != nil }) {
			err = errors.New("no member installs a snapshot")
		}
		return err
	})
	c.must(leader.Signal(syscall.SIGSTOP))
	defer leader.Kill()
	began := time.Now()
	c.insist(limit, http.MethodPut, behind.URL+"/v1/kv/again?timeout=1s", "")
	t.Logf("the others accepted a write after %v", time.Since(began))
}
