package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/certs"
	"github.com/settkv/sett/internal/network"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/faultnet"
	"github.com/settkv/sett/test/long"
)

func secretOf(b byte) [][]byte { return [][]byte{bytes.Repeat([]byte{b}, 32)} }

// startNewNode starts a node with a secret and without a cluster. It does not wait for its readiness.
func startNewNode(t *testing.T, id string, change func(*config.Config)) *node.Node {
	t.Helper()
	loaded, err := config.Load(config.Sources{})
	check.Must(t, err)
	c := loaded.Config
	c.ID, c.DataDir, c.ClusterSecrets, c.Badger.MemTableBytes = id, t.TempDir(), secretOf(1), 8<<20
	for _, addr := range []*string{
		&c.HTTPAddr, &c.HTTPAdvertise, &c.RaftAddr, &c.RaftAdvertise, &c.GossipAddr, &c.GossipAdvertise, &c.EtcdAddr,
	} {
		*addr = "127.0.0.1:0"
	}
	change(&c)
	n, err := node.Open(t.Context(), c, node.Options{Logger: slog.New(slog.DiscardHandler)})
	check.Must(t, err)
	t.Cleanup(func() { _ = n.Shutdown(context.Background()) })
	return n
}

// awaitPhrase blocks until the result of get contains want.
func awaitPhrase(t *testing.T, want string, get func() string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for got := get(); !strings.Contains(got, want); got = get() {
		if !wait.For(ctx, 20*time.Millisecond) {
			t.Fatalf("want %q in %s", want, got)
		}
	}
}

const isMember = "Name:membership OK:true"

func checksOf(n *node.Node) func() string {
	return func() string { return fmt.Sprintf("%+v", n.Replica().Ready()) }
}

func portsOf(t *testing.T, n *node.Node) []string {
	t.Helper()
	sign, err := network.AskSign(t.Context(), n.HTTPAddr(), time.Minute)
	check.Must(t, err)
	return []string{n.HTTPAddr(), n.EtcdAddr(), sign.RaftAddr, n.GossipAddr()}
}

func TestNodeJoinsAtAnyPortOfAMemberThatRequiresCertificates(t *testing.T) {
	long.Test(t)
	t.Parallel()
	dir := t.TempDir()
	check.Must(t, certs.Make(dir, []string{"127.0.0.1"}))
	member := startNewNode(t, "member", func(c *config.Config) {
		c.BootstrapExpect, c.AllowedHosts = 1, []string{"sett.example"}
		c.TLS.Cert, c.TLS.Key = filepath.Join(dir, "server.pem"), filepath.Join(dir, "server-key.pem")
		c.TLS.ClientCA = filepath.Join(dir, "ca.pem")
	})
	for i, addr := range append(portsOf(t, member), "https://"+member.HTTPAddr()+"/") {
		n := startNewNode(t, fmt.Sprint("n", i), func(c *config.Config) { c.Join, c.Nonvoter = []string{addr}, true })
		awaitPhrase(t, isMember, checksOf(n))
	}
	raftAddr := member.Consensus().Configuration()[0].Addr
	for _, addr := range portsOf(t, member) {
		got, err := network.AskSign(t.Context(), addr, time.Minute)
		want := network.Sign{RaftAddr: raftAddr, Encrypted: true, Gossip: addr == member.GossipAddr()}
		if err != nil || got != want {
			t.Errorf("an unauthenticated client learns %+v at %s: %v", got, addr, err)
		}
	}
}

func TestNodeNamesTheCauseOfItsWait(t *testing.T) {
	long.Test(t)
	t.Parallel()
	web := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(web.Close)
	for want, change := range map[string]func(first, second *config.Config){
		"it does not have the same cluster-secret": func(a, _ *config.Config) { a.ClusterSecrets = secretOf(2) },
		"it has no cluster-secret":                 func(a, _ *config.Config) { a.ClusterSecrets = nil },
		"it encrypts, and this node has no":        func(_, b *config.Config) { b.ClusterSecrets = nil },
		`it has the cluster-name "other"`:          func(a, _ *config.Config) { a.ClusterName = "other" },
	} {
		first := startNewNode(t, "n1", func(c *config.Config) { change(c, new(config.Config)) })
		second := startNewNode(t, "n2", func(c *config.Config) {
			c.Join = portsOf(t, first)
			change(new(config.Config), c)
		})
		for _, addr := range portsOf(t, first) {
			awaitPhrase(t, addr+" ("+want, checksOf(second))
		}
	}
	first := startNewNode(t, "n1", func(c *config.Config) { c.BootstrapExpect = 5 })
	awaitPhrase(t, "join names no other node", checksOf(first))
	second := startNewNode(t, "n2", func(c *config.Config) {
		c.BootstrapExpect, c.Join = 3, []string{first.HTTPAddr(), web.URL, faultnet.DeadAddr(t)}
	})
	for _, want := range []string{"1 of 3", "n1 has bootstrap-expect 5", "is not Sett", "connection refused"} {
		awaitPhrase(t, want, checksOf(second))
	}
}

func TestJoinAddsTheNodeAtAnAddress(t *testing.T) {
	long.Test(t)
	t.Parallel()
	member := startNewNode(t, "member", func(c *config.Config) { c.BootstrapExpect = 1 })
	join := func(addr, want string, succeeds bool) {
		t.Helper()
		r := settAt(t, "join --nonvoter --token hidden "+addr, member.HTTPAddr())
		if (r.code == exitDone) != succeeds || !strings.Contains(r.out+r.stderr, want) {
			t.Errorf("want %q: %+v", want, r)
		}
	}
	awaitPhrase(t, isMember, checksOf(member))
	join(member.HTTPAddr(), "sett demote member", false)
	join("--id member --http-addr "+member.HTTPAddr()+" --raft-addr "+portsOf(t, member)[2], "sett demote member", false)
	join("http://me:hidden@"+member.HTTPAddr(), `"http://xxxxx@127.`, false)
	for i := range portsOf(t, member) {
		id := fmt.Sprint("n", i)
		n := startNewNode(t, id, func(*config.Config) {})
		join(portsOf(t, n)[i], id+" is a member", true)
		awaitPhrase(t, isMember, checksOf(n))
		join("http://"+n.HTTPAddr()+"/", id+" is a member", true)
	}
	for want, change := range map[string]func(*config.Config){
		"another cluster-secret":     func(c *config.Config) { c.ClusterSecrets = secretOf(2) },
		"closes the connections":     func(c *config.Config) { c.ClusterSecrets = nil },
		"other machines can't reach": func(c *config.Config) { c.HTTPAdvertise, c.ClusterName = "0.0.0.0:0", "other" },
		`named "other"`:              func(c *config.Config) { c.ClusterName = "other" },
	} {
		join(startNewNode(t, "outsider", change).HTTPAddr(), want, false)
	}
	other := startNewNode(t, "other", func(c *config.Config) { c.BootstrapExpect = 1 })
	awaitPhrase(t, isMember, checksOf(other))
	join(other.HTTPAddr(), "belongs to a", false)
	web := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if strings.Contains(fmt.Sprint(r.URL, r.Header), "hidden") {
			t.Error("the token was sent to the address")
		}
	}))
	defer web.Close()
	join(web.URL, "is not Sett", false)
}

func TestRemovalOfAReplacedVoterRestoresTheMargin(t *testing.T) {
	long.Test(t)
	t.Parallel()
	var urls []string
	var last *node.Node
	for i := range 4 {
		last = startNewNode(t, fmt.Sprint("n", i), func(c *config.Config) { c.BootstrapExpect, c.Join = 3, urls })
		urls = append(urls, "http://"+last.HTTPAddr())
	}
	await := func(mayFail int, margin string) {
		t.Helper()
		pages := map[string]string{"/v1/cluster?health": margin, "/metrics": fmt.Sprint("may_fail ", mayFail)}
		for _, url := range urls[:3] {
			for path, want := range pages {
				awaitPhrase(t, want, func() string {
					resp, err := http.Get(url + path)
					check.Must(t, err)
					defer resp.Body.Close()
					body, _ := io.ReadAll(resp.Body)
					return string(body)
				})
			}
		}
	}
	await(1, `{"voters":4,"ready":4,"may_fail":1}`)
	check.Must(t, last.Shutdown(t.Context()))
	await(0, `{"voters":4,"ready":3,"may_fail":0,"gone":["n3"]}`)
	awaitPhrase(t, "no longer a member", func() string { return settAt(t, "remove n3", urls...).out })
	await(1, `{"voters":3,"ready":3,"may_fail":1}`)
}
