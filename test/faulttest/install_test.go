package faulttest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/long"
)

// An empty node joins while clients write as fast as the cluster can, and becomes a voter. The leader keeps little log, and
// at install-rate the log would grow by far more than that while the snapshot is sent. Without the log after it, the node
// would need one snapshot after another. The test runs alone, because it takes all CPU.
func TestFaultJoinUnderFullLoad(t *testing.T) {
	long.Test(t)
	const mib = "1048576"
	small := []string{"--snapshot-threshold-bytes", mib, "--trailing-logs-bytes", mib, "--install-rate", mib}
	c := newCluster(t, small...)
	c.must(blackbox.Fill(c.within(2*time.Minute), c.URLs(), "fill", 3000, 16<<10))

	ctx, stop := context.WithCancel(c.context())
	ended := make(chan error, 1)
	busy := c.URLs()
	go func() {
		for ctx.Err() == nil { // the same keys again and again
			if err := blackbox.Fill(ctx, busy, "busy", 5000, 1<<10); err != nil && ctx.Err() == nil {
				ended <- fmt.Errorf("write beside the installation: %w", err)
				return
			}
		}
		ended <- nil
	}()
	defer stop()

	joiner := c.add(c.Nodes[0].Bin, "n4")
	joiner.AddFlags(append(small, "--join", c.Nodes[0].GossipAddr)...)
	began := time.Now()
	c.must(joiner.Start())

	shown := uint64(0) // the highest progress that another node has reported
	c.await(2*time.Minute, "a fourth voter", func(ctx context.Context) error {
		info, err := blackbox.FetchCluster(ctx, c.URLs()[:1])
		if err != nil {
			return err
		}
		for _, m := range info.Members {
			switch {
			case m.ID != joiner.ID:
			case m.Voter:
				return nil
			case m.Install != nil:
				shown = max(shown, m.Install.ReceivedBytes)
			}
		}
		return errors.New("it has no vote yet")
	})
	took := time.Since(began)
	stop()
	c.must(<-ended)

	installs := 0
	for _, n := range c.Nodes {
		installs += strings.Count(n.Output(), "installed snapshot is in use")
	}
	t.Logf("a voter after %v and %d installations; %d MB of a snapshot were shown", took.Round(time.Millisecond), installs, shown/1e6)
	if installs != 1 {
		t.Errorf("%d snapshots were installed, one is enough", installs)
	}
	if shown == 0 {
		t.Error("the progress of the installation was never shown")
	}
	c.awaitReady(30 * time.Second)
	c.awaitEqual(30 * time.Second)
}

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
