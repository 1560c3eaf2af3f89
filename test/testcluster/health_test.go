package testcluster

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/status"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
)

const smallPacketBytes = 3000

var bigValue = strings.Repeat("x", 20_000)

// awaitPage waits until a GET has the status, and a body that contains the text.
func (c *Cluster) awaitPage(n *Node, path string, status int, text string) {
	c.t.Helper()
	c.Await(time.Minute, fmt.Sprintf("%q in %s of %s", text, path, n.ID), func() error {
		a, err := c.try(c.t.Context(), n, Request{Method: http.MethodGet, Path: path}, status)
		if err == nil && !strings.Contains(string(a.Body), text) {
			err = fmt.Errorf("got %.2000s", a.Body)
		}
		return err
	})
}

// wantRemovalRefused checks that the quorum guard keeps a member, and names the cause.
func (c *Cluster) wantRemovalRefused(n *Node, cause string) {
	c.t.Helper()
	removal := Request{Method: http.MethodDelete, Path: "/v1/cluster/members/" + n.ID + "?timeout=30s"}
	if a := c.must(c.Leader(), removal, http.StatusConflict); !strings.Contains(string(a.Body), cause) {
		c.t.Errorf("the refusal lacks %q: %s", cause, a.Body)
	}
}

func TestFollowerThatServesNoReadIsNotReady(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for cause, spoil := range map[string]func(c *Cluster, leader, follower string){
		"entries":   func(c *Cluster, leader, follower string) { c.Net.DropBig(leader, follower, smallPacketBytes) },
		"raft-addr": func(c *Cluster, leader, follower string) { c.Net.RejectFrom(follower, leader) },
	} {
		t.Run(cause, func(t *testing.T) {
			t.Parallel()
			c := startSteady(t, 3, seedOf(t), func(n *Node) { n.cfg.ProbeAddr = n.ID + ":81" })
			leader := c.Leader()
			stuck, other := c.except(leader)[0], c.except(leader)[1]
			watch, err := stuck.Running().Replica().Own().Watch(t.Context(), kv.Watch{})
			must(t, err)
			defer watch.Close()
			spoil(c, leader.ID, stuck.ID)
			put(t, c, leader, "big", bigValue)
			c.awaitPage(stuck, "/readyz", http.StatusServiceUnavailable, cause)
			for ctx := within(t, 30*time.Second); err == nil; {
				_, err = watch.Next(ctx)
			}
			if !errors.Is(err, kv.ErrNoLeader) {
				t.Errorf("a watch on the node ends with %v", err)
			}
			stale := Request{Method: http.MethodGet, Path: "/readyz/serializable_read"}
			if a, err := stale.Send(t.Context(), c.http, "http://"+stuck.cfg.ProbeAddr); a.Status != http.StatusOK {
				t.Errorf("the probe of stale reads fails too: %s, %v", a.Body, err)
			}
			for _, n := range []*Node{leader, other} {
				c.awaitPage(n, "/v1/cluster?health", http.StatusOK, `"voters":3,"ready":2,"may_fail":0`)
				c.awaitPage(n, "/metrics", http.StatusOK, "sett_voters_may_fail 0")
			}
			c.wantRemovalRefused(other, stuck.ID)
			c.Net.Heal()
			c.AwaitReady(time.Minute)
			c.awaitPage(leader, "/metrics", http.StatusOK, "sett_voters_may_fail 1")
		})
	}
}

func TestHealthFailsIfNothingCanCommit(t *testing.T) {
	t.Parallel()
	c := startSteady(t, 3, seedOf(t))
	leader := c.Leader()
	stuck, other := c.except(leader)[0], c.except(leader)[1]
	c.Net.DropBig(leader.ID, stuck.ID, smallPacketBytes)
	put(t, c, leader, "big", bigValue)
	must(t, other.Stop())
	for _, n := range []*Node{leader, stuck} {
		if h := n.Running().Replica().Health(t.Context()); h.Quorum {
			t.Fatalf("%s reports a quorum, although only the leader has the log", n.ID)
		}
	}
	c.awaitPage(leader, "/v1/cluster?health", http.StatusOK, "can't commit")
}

func TestHealthWithoutATokenFailsIfNothingCanCommit(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := startSteady(t, 3, seedOf(t), func(n *Node) { n.cfg.ProbeAddr = n.ID + ":81" })
	leader := c.Leader()
	stuck, other := c.except(leader)[0], c.except(leader)[1]
	c.Net.DropBig(leader.ID, stuck.ID, smallPacketBytes)
	put(t, c, leader, "big", bigValue)
	admin := fmt.Sprintf(`{"sha256":%q}`, hashOf("admin"))
	c.must(leader, Request{Method: http.MethodPost, Path: "/v1/auth/enable", Body: admin})
	endpoints := []string{leader.url(), "http://" + leader.cfg.ProbeAddr}
	cl, err := client.New(client.Config{Endpoints: endpoints, HTTPClient: c.http})
	must(t, err)
	defer cl.Close()
	health := func() error {
		_, _, err := (&status.Surveyor{Client: cl, Timeout: time.Minute}).Health(t.Context())
		return err
	}
	c.Await(time.Minute, "a healthy cluster", health)
	must(t, other.Stop())
	if err := health(); err == nil || !strings.Contains(err.Error(), "can't commit") {
		t.Errorf("only the leader has the log, and health returns %v", err)
	}
}

func TestHealthWritesNothing(t *testing.T) {
	t.Parallel()
	c := startSteady(t, 3, seedOf(t))
	log := c.Leader().Running().Consensus()
	c.until(time.Minute, "a round of probes without a new entry", func() bool { // a new cluster writes its records
		last := log.LastIndex()
		for _, n := range c.Nodes {
			c.awaitPage(n, "/v1/cluster?health", http.StatusOK, `"may_fail":1`)
			c.awaitPage(n, "/readyz?quorum&verbose", http.StatusOK, "[+]quorum ok")
		}
		return log.LastIndex() == last
	})
}

func TestLeaderMayNotFailWhileItsFollowersAreApart(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := startSteady(t, 3, seedOf(t))
	leader := c.Leader()
	cut := kv.Cut{From: c.except(leader)[0].ID, To: c.except(leader)[1].ID, TimedOut: true}
	c.Net.DropBig(cut.From, cut.To, smallPacketBytes)
	c.wantRemovalRefused(leader, "quorum")
	c.until(time.Minute, "the cut in the margin", func() bool {
		m := leader.Running().Replica().Health(t.Context()).Margin
		return m != nil && m.Ready == 3 && m.MayFail == 0 && slices.Contains(m.Cuts, cut)
	})
}

func TestNonvoterBehindABrokenLinkIsNotPromoted(t *testing.T) {
	t.Parallel()
	c := startSteady(t, 3, seedOf(t))
	leader := c.Leader()
	stuck := c.except(leader)[0]
	member := "/v1/cluster/members/" + stuck.ID
	c.must(leader, Request{Method: http.MethodPost, Path: member + "/demote?timeout=30s"})
	c.Net.DropBig(leader.ID, stuck.ID, smallPacketBytes)
	promotion := Request{Method: http.MethodPost, Path: member + "/promote?timeout=30s"}
	c.must(leader, promotion, http.StatusConflict)
	c.Net.Heal()
	c.Net.RejectFrom(stuck.ID, leader.ID)
	c.must(leader, promotion, http.StatusConflict)
}

func TestLeadershipStaysAwayFromABrokenVoter(t *testing.T) {
	t.Parallel()
	c := startSteady(t, 3, seedOf(t))
	leader := c.Leader()
	stuck := c.except(leader)[0]
	transfer := Request{Method: http.MethodPost, Path: "/v1/cluster/transfer", Body: fmt.Sprintf(`{"to":%q}`, stuck.ID)}
	for _, n := range c.except(stuck) {
		c.Net.RejectFrom(stuck.ID, n.ID)
	}
	c.must(leader, transfer, http.StatusConflict)
	c.Net.Heal()
	c.Net.DropBig(leader.ID, stuck.ID, smallPacketBytes)
	put(t, c, leader, "big", bigValue)
	err := leader.Running().Consensus().Transfer(within(t, time.Second/2), c.status(stuck).ServerID)
	if !errors.Is(err, kv.ErrConflict) {
		t.Errorf("a transfer to a voter that lacks an entry: %v", err)
	}
}

func TestLeaderWhoseEntriesReachNobodyResigns(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := Start(t, 3, seedOf(t))
	old := c.Leader()
	for _, n := range c.except(old) {
		c.Net.DropBig(old.ID, n.ID, smallPacketBytes)
	}
	c.Await(time.Minute, "the healthy majority to commit", func() error {
		return c.attempt(c.except(old)[0], Request{Method: http.MethodPut, Path: "/v1/kv/big", Body: bigValue})
	})
}

func TestLeaderThatNoFollowerCanCallYields(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := startSteady(t, 3, seedOf(t))
	old := c.Leader()
	for _, n := range c.except(old) {
		c.Net.RejectFrom(n.ID, old.ID)
	}
	for _, n := range c.except(old) {
		c.Await(time.Minute, "the healthy majority to serve", func() error {
			return c.attempt(n, Request{Method: http.MethodPut, Path: "/v1/kv/k", Body: "v"})
		})
	}
}

func TestStoppingLeaderAvoidsAVoterThatCantCallIt(t *testing.T) {
	t.Parallel()
	c := startSteady(t, 3, seedOf(t))
	old := c.Leader()
	bad, good := c.except(old)[0], c.except(old)[1]
	place := func(n *Node) int {
		id := n.Running().ServerID()
		return slices.IndexFunc(old.Running().Consensus().Configuration(), func(s roster.Server) bool { return s.ID == id })
	}
	if place(good) < place(bad) { // of two equal logs, consensus would pick the first
		bad, good = good, bad
	}
	c.Net.RejectFrom(bad.ID, old.ID)
	must(t, old.Stop())
	if next := c.Leader(); next != good {
		t.Errorf("%s leads, want %s", next.ID, good.ID)
	}
}

func TestOpenConnectionsDoNotHideAFirewall(t *testing.T) {
	t.Parallel()
	c := startSteady(t, 3, seedOf(t))
	leader := c.Leader()
	from, to := c.except(leader)[0], c.except(leader)[1]
	await := func(cuts int) {
		for ctx := within(t, 20*time.Second); ; wait.For(ctx, 10*time.Millisecond) {
			m := leader.Running().Replica().Health(ctx).Margin
			if ctx.Err() != nil {
				t.Fatalf("the margin never had %d cuts", cuts)
			}
			if m != nil && m.Ready == 3 && len(m.Cuts) == cuts {
				return
			}
		}
	}
	await(0)
	c.Net.RejectNew(from.ID, to.ID)
	await(1)
}
