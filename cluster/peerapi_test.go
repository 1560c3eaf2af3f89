package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/internal/base/seldom"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/peer"
)

func TestPeerCallsAreGuarded(t *testing.T) {
	t.Parallel()
	r := newFakeRaft()
	formed := form(t, r, 1)[0]
	unformed := startNode(t, r.another(), "u", nil)
	own := formed.ClusterID()
	tests := []struct {
		name          string
		n             *testNode
		method, path  string
		cluster, meta string
		body          string
		want          kv.Code // "" for success
	}{
		{"identity for anybody", formed, "GET", pathIdentity, "", "", "", ""},
		{"identity for a outsider", formed, "GET", pathIdentity, "other", "", "", kv.CodeConflict},
		{"identity of somebody else", formed, "GET", pathIdentity, own, "another", "", kv.CodeConflict},
		{"identity of the unformed", unformed, "GET", pathIdentity, "any", "", "", ""},
		{"clock for a member", formed, "GET", pathClock, own, formed.id(), "", ""},
		{"clock for nobody", formed, "GET", pathClock, "", "", "", kv.CodeConflict},
		{"clock of the unformed", unformed, "GET", pathClock, own, "", "", kv.CodeNotReady},
		{"status for a member", formed, "GET", pathStatus, own, "", "", ""},
		{"status for a outsider", formed, "GET", pathStatus, "other", "", "", kv.CodeConflict},
		{"a removal by nobody", formed, "POST", pathRemoved, "", "", `{"from":"n1"}`, kv.CodeConflict},
		{"a twin without a cluster", formed, "POST", pathTwin, "", "", `{"addr":"a:1"}`, kv.CodeConflict},
		{"adoption by another", formed, "POST", pathAdopt, "", "", `{"cluster_id":"other","cluster_name":"test"}`, kv.CodeConflict},
		{"adoption under another name", unformed, "POST", pathAdopt, "", "", `{"cluster_id":"x","cluster_name":"other"}`, kv.CodeConflict},
		{"adoption by nobody", unformed, "POST", pathAdopt, "", "", `{"cluster_name":"test"}`, kv.CodeConflict},
		{"commit of nothing promised", unformed, "POST", pathFormation + msgCommit, "", "", `{"cluster_id":"x","target":"` + unformed.id() + `"}`, ""},
		{"malformed", formed, "POST", pathAdopt, own, "", `{"cluster_id":`, kv.CodeInvalidArgument},
		{"too big", formed, "POST", pathAdopt, own, "", `{"cluster_id":"` + strings.Repeat("x", maxPeerBody) + `"}`, kv.CodeInvalidArgument},
		{"unknown call", formed, "POST", "/nonsense", own, "", "{}", kv.CodeNotFound},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			addr := fmt.Sprintf("caller:%d", r.net.starts.Add(1))
			caller := r.net.open(t, "caller", peer.Config{
				ServerID: "caller", ClusterID: func() string { return tt.cluster }, Addr: addr, Logger: slog.New(slog.DiscardHandler),
			})
			req, err := http.NewRequestWithContext(t.Context(), tt.method, tt.path, strings.NewReader(tt.body))
			if err != nil {
				t.Fatal(err)
			}
			resp, err := caller.RoundTrip(peer.Target{Server: tt.meta, Addr: tt.n.cfg.RaftAddr}, req)
			e, status := &kv.Error{}, 0
			if err != nil {
				errors.As(err, &e) // refused by the handshake
			} else {
				defer resp.Body.Close()
				body, err := io.ReadAll(resp.Body)
				if err != nil {
					t.Fatal(err)
				}
				if status = resp.StatusCode; status != http.StatusOK {
					var ok bool
					if e, ok = peer.DecodeError(body); !ok || e.Msg == "" {
						t.Fatalf("status %d, body %q", status, body)
					}
				}
			}
			if e.Code != tt.want {
				t.Errorf("respond %d, %v, %v, want %q", status, e, err, tt.want)
			}
		})
	}
	if unformed.ClusterID() != "" || formed.ClusterID() != own {
		t.Error("a refused call changed something")
	}
}

// A node that holds a promise can be adopted only by the cluster that it promised to form.
func TestAdoptionKeepsPromises(t *testing.T) {
	t.Parallel()
	n := startNode(t, newFakeRaft(), "n", func(c *Config) { c.BootstrapExpect = 3 })
	p := &promise{Proposer: "a", ClusterID: "X", Founders: []founder{testFounder("a"), testFounder("b"), {ID: n.id(), Name: "n"}}}
	p.Founders[0].RaftAddr, p.Founders[1].RaftAddr = "nowhere:1", "nowhere:1"
	if err := n.cfg.State.update(func(d *durable) error { d.Promise = p; return nil }); err != nil {
		t.Fatal(err)
	}
	adopt := adoptRequest{ClusterID: "Y", ClusterName: "test", Seeds: []string{n.GossipAddr()}}
	if _, err := n.onAdopt(t.Context(), adopt); !errors.Is(err, kv.ErrConflict) || n.ClusterID() != "" {
		t.Errorf("adopted by another cluster: %v", err)
	}
	if !detailHas(n, false, "name-a") || !detailHas(n, false, "delete their data directories") {
		t.Errorf("stuck, it says %+v", n.Ready())
	}
	adopt.ClusterID = "X"
	if _, err := n.onAdopt(t.Context(), adopt); err != nil || n.ClusterID() != "X" {
		t.Errorf("adopted by its own cluster: %v", err)
	}
	st, err := OpenState(n.dir)
	if err != nil || st.ClusterID() != "X" || st.load().Promise != nil {
		t.Errorf("on disk %+v, %v", st.load(), err)
	}
}

func TestOpenChecksItsConfiguration(t *testing.T) {
	t.Parallel()
	open := func(change func(*Config)) error {
		st := &State{dir: t.TempDir()}
		st.cur.Store(&durable{})
		f := &fakeConsensus{r: newFakeRaft(), id: "s"}
		port := newFakeRaft().net.open(t, "s", peer.Config{ServerID: "s", ClusterID: st.ClusterID, Addr: "r", Logger: slog.New(slog.DiscardHandler)})
		cfg := Config{
			Port: port, ServerID: "s", Name: "n", ClusterName: "test", RaftAddr: "r", HTTPAddr: "h", GossipAddr: "127.0.0.1:0",
			State: st, Consensus: f, Directory: f, Logger: slog.New(slog.DiscardHandler), Timing: Timing{LeaveWithin: time.Millisecond},
		}
		if change != nil {
			change(&cfg)
		}
		c, err := Open(t.Context(), cfg)
		if err == nil {
			if err := errors.Join(c.Close(), c.Close()); err != nil {
				t.Errorf("close: %v", err)
			}
		}
		return err
	}
	if err := open(nil); err != nil {
		t.Errorf("nothing special: %v", err)
	}
	for name, change := range map[string]func(*Config){
		"no name":               func(c *Config) { c.Name = "" },
		"expecting too many":    func(c *Config) { c.BootstrapExpect = maxFounders + 1 },
		"a nonvoter that forms": func(c *Config) { c.BootstrapExpect, c.Nonvoter = 3, true },
		"long cluster name":     func(c *Config) { c.ClusterName = strings.Repeat("x", 256) },
		"long id":               func(c *Config) { c.Name = strings.Repeat("x", 500) },
		"bad key":               func(c *Config) { c.GossipKeys = [][]byte{{1, 2, 3}} },
		"no port":               func(c *Config) { c.GossipAddr = "127.0.0.1" },
		"bad advertise port":    func(c *Config) { c.GossipAdvertise = "127.0.0.1:x" },
		"no logger":             func(c *Config) { c.Logger = nil },
	} {
		if err := open(change); err == nil {
			t.Errorf("%s: opened", name)
		}
	}
}

// Many similar warnings of memberlist make one log line.
func TestGossipWarningsAreRateLimited(t *testing.T) {
	t.Parallel()
	log := &logBuffer{}
	b := &logBridge{&gossip{c: &Cluster{log: slog.New(slog.NewTextHandler(log, nil)), warn: &seldom.Limiter{Every: time.Hour}}}}
	for i := range 5 {
		for _, line := range []string{"[ERR] memberlist: discarding packet with unacceptable label \"x\": from=127.0.0.1:%d\n", "[DEBUG] memberlist: chatter\n"} {
			if _, err := io.WriteString(b, strings.ReplaceAll(line, "%d", strings.Repeat("7", i+1))); err != nil {
				t.Fatal(err)
			}
		}
	}
	if n := strings.Count(log.String(), "\n"); n != 1 || !strings.Contains(log.String(), "level=WARN") {
		t.Errorf("%d lines:\n%s", n, log)
	}
}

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
		r := newFakeRaft()
		member := startNode(t, r, "member", func(c *Config) { c.GossipKeys = test.member })
		joiner := startNode(t, r, "joiner", func(c *Config) { c.GossipKeys = test.joiner; joining(member)(c) })
		for range 5 {
			if _, err := joiner.gossip.ml.Join([]string{member.GossipAddr()}); err == nil {
				t.Fatal("they are connected")
			}
		}
		const line = "no gossip with a node: "
		for n, why := range map[*testNode]error{member: test.ofMember, joiner: test.ofJoiner} {
			eventually(t, n.cfg.Name+" says why", func() bool { return strings.Contains(n.log.String(), line+why.Error()) })
			if log := n.log.String(); strings.Count(log, line) != 1 || strings.Contains(log, "memberlist") || strings.Contains(log, "gossip: ") {
				t.Errorf("%s, whose secrets are %x, logged:\n%s", n.cfg.Name, n.cfg.GossipKeys, log)
			}
		}
	}
}
