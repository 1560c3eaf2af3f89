package gossip

import (
	"bytes"
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/cluster/peer"
	"github.com/settkv/sett/internal/logging"
)

// Both sides log once why gossip can't connect two nodes whose secrets differ.
func TestDifferentSecretsAreLogged(t *testing.T) {
	t.Parallel()
	a, b := [][]byte{bytes.Repeat([]byte{1}, 32)}, [][]byte{bytes.Repeat([]byte{2}, 32)}
	for _, test := range []struct {
		member, joiner     [][]byte
		ofMember, ofJoiner error
	}{
		{a, nil, peer.ErrPlain, peer.ErrEncrypted},
		{nil, a, peer.ErrEncrypted, peer.ErrPlain},
		{a, b, peer.ErrOtherSecret, peer.ErrOtherSecret},
	} {
		member := startNode(t, "member", func(c *Config) { c.GossipKeys = test.member })
		joiner := startNode(t, "joiner", func(c *Config) { c.GossipKeys, c.Join = test.joiner, []string{member.Addr()} })
		for range 5 {
			if _, err := joiner.ml.Join([]string{member.Addr()}); err == nil {
				t.Fatal("they are connected")
			}
		}
		const line = "no gossip with a node: "
		for n, why := range map[*testNode]error{member: test.ofMember, joiner: test.ofJoiner} {
			n.awaitLog(t, line+why.Error())
			log := n.logged()
			if strings.Count(log, line) != 1 || strings.Contains(log, "memberlist") || strings.Contains(log, "gossip: ") {
				t.Errorf("%s, whose secrets are %x, logged:\n%s", n.cfg.ServerID, n.cfg.GossipKeys, log)
			}
		}
	}
}

// Many similar warnings of memberlist make one log line.
func TestGossipWarningsAreRateLimited(t *testing.T) {
	t.Parallel()
	out := &bytes.Buffer{}
	logger := slog.New(slog.NewTextHandler(out, nil))
	b := &logBridge{New(Config{Node: Node{Logger: logger}, Warnings: &logging.Limiter{Every: time.Hour}})}
	for i := range 5 {
		for _, line := range []string{
			"[ERR] memberlist: discarding packet with unacceptable label \"x\": from=127.0.0.1:%d\n",
			"[DEBUG] memberlist: chatter\n",
		} {
			if _, err := io.WriteString(b, strings.ReplaceAll(line, "%d", strings.Repeat("7", i+1))); err != nil {
				t.Fatal(err)
			}
		}
	}
	if n := strings.Count(out.String(), "\n"); n != 1 || !strings.Contains(out.String(), "level=WARN") {
		t.Errorf("%d lines:\n%s", n, out)
	}
}
