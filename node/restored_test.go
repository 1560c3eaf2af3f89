package node

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/procs"
)

func memberConfig(t *testing.T, id string, expect int, join ...string) config.Config {
	t.Helper()
	cfg := aloneConfig(t)
	freeAddrs(&cfg)
	cfg.ID = id
	cfg.BootstrapExpect, cfg.Join = expect, join
	return cfg
}

func openRestored(t *testing.T, cfg config.Config) *Node {
	t.Helper()
	_, err := restoreOffline(t.Context(), cfg, formatOptions, &oneKey{})
	failOn(t, err)
	n := openAlone(t, cfg)
	t.Cleanup(func() { stopNode(t, n) })
	return n
}

// awaitResponse blocks until a read of the key k has a response with text.
func awaitResponse(t *testing.T, n *Node, text string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for got := ""; !strings.Contains(got, text); got = sendRequest(t, n, http.MethodGet, "") {
		if !wait.For(ctx, 20*time.Millisecond) {
			t.Fatalf("%s responds %s, want %s", n.cfg.ID, got, text)
		}
	}
}

func TestRestoredMemberServesOnlyWithAMajority(t *testing.T) {
	t.Parallel()
	refuses := func(n *Node) {
		t.Helper()
		if got := sendRequest(t, n, http.MethodPut, "x"); !strings.Contains(got, "restored alone") {
			t.Fatalf("%s responds %s", n.cfg.ID, got)
		}
	}
	first := openRestored(t, memberConfig(t, "n1", 5))
	refuses(first)
	second := openRestored(t, memberConfig(t, "n2", 0, first.GossipAddr()))
	follower := openAlone(t, memberConfig(t, "n3", 5, first.GossipAddr()))
	defer stopNode(t, follower)
	awaitResponse(t, first, "once 1 more")
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if _, err := follower.Replica().Own().SetSettings(ctx, kv.SettingsChange{}, &request.Trace{}); err == nil {
		t.Error("two of five members have accepted a change")
	}
	defer stopNode(t, openAlone(t, memberConfig(t, "n4", 5, first.GossipAddr())))
	awaitResponse(t, follower, "200 v")
	refuses(second)
}

func TestReadReplicasGiveARestoredMemberNoMajority(t *testing.T) {
	t.Parallel()
	replica := procs.Addrs(t, 1)[0] // it does not count even if it is in join
	first := openRestored(t, memberConfig(t, "n1", 3, replica))
	cfg := memberConfig(t, "replica", 0, first.GossipAddr())
	cfg.Nonvoter, cfg.GossipAddr = true, replica
	defer stopNode(t, openAlone(t, cfg))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for len(first.consensus.Configuration()) < 2 {
		if !wait.For(ctx, 20*time.Millisecond) {
			t.Fatal("the replica has not joined")
		}
	}
	if got := sendRequest(t, first, http.MethodPut, "x"); !strings.Contains(got, "once 1 more") {
		t.Errorf("beside a replica, the response is %s", got)
	}
}
