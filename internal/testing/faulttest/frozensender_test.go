package faulttest

import (
	"bytes"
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
	bin := mustBinary(t)
	c := newClusterOf(t, bin, "--install-rate", "1MiB", "--trailing-logs", "1")
	leader := c.leader()
	ahead, behind := c.others(leader)[0], c.others(leader)[1]
	send := func(method, url string, body []byte) {
		t.Helper()
		c.must(blackbox.Await(c.within(25*time.Second), method+" "+url, func(ctx context.Context) error {
			req, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
			if err != nil {
				return err
			}
			resp, err := blackbox.Do(req)
			if err != nil {
				return err
			}
			if resp.StatusCode/100 != 2 {
				err = errors.New(resp.Status)
			}
			return errors.Join(err, resp.Body.Close())
		}))
	}
	behind.stop()
	for i := range 40 {
		send(http.MethodPut, fmt.Sprint(leader.url, "/v1/kv/k", i), make([]byte, 1<<20))
	}
	for _, n := range []*node{leader, ahead} {
		send(http.MethodPost, n.url+"/v1/snapshot", nil)
	}
	behind.start(t)
	c.must(blackbox.Await(c.within(time.Minute), "the installation begins", func(ctx context.Context) error {
		all, err := blackbox.FetchCluster(ctx, []string{leader.url})
		if err == nil && !slices.ContainsFunc(all.Members, func(m blackbox.Member) bool { return m.Install != nil }) {
			err = errors.New("no member installs a snapshot")
		}
		return err
	}))
	c.must(leader.cmd.Process.Signal(syscall.SIGSTOP))
	defer leader.kill()
	began := time.Now()
	send(http.MethodPut, behind.url+"/v1/kv/again?timeout=1s", nil)
	t.Logf("the others accepted a write after %v", time.Since(began))
}
