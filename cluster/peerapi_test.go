package cluster

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/cluster/formation"
	"github.com/settkv/sett/cluster/gossip"
	"github.com/settkv/sett/cluster/peer"
	"github.com/settkv/sett/kv"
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
		{"identity for anybody", formed, "GET", gossip.PathIdentity, "", "", "", ""},
		{"identity for a outsider", formed, "GET", gossip.PathIdentity, "other", "", "", kv.CodeConflict},
		{"identity of somebody else", formed, "GET", gossip.PathIdentity, own, "another", "", kv.CodeConflict},
		{"identity of the unformed", unformed, "GET", gossip.PathIdentity, "any", "", "", ""},
		{"clock for a member", formed, "GET", pathClock, own, formed.id(), "", ""},
		{"clock for nobody", formed, "GET", pathClock, "", "", "", kv.CodeConflict},
		{"clock of the unformed", unformed, "GET", pathClock, own, "", "", kv.CodeNotReady},
		{"status for a member", formed, "GET", pathStatus, own, "", "", ""},
		{"status for a outsider", formed, "GET", pathStatus, "other", "", "", kv.CodeConflict},
		{"a removal by nobody", formed, "POST", pathRemoved, "", "", `{"from":"n1"}`, kv.CodeConflict},
		{"adoption by another", formed, "POST", pathAdopt, "", "", `{"cluster_id":"other","cluster_name":"test"}`, kv.CodeConflict},
		{"adoption under another name", unformed, "POST", pathAdopt, "", "", `{"cluster_id":"x","cluster_name":"other"}`, kv.CodeConflict},
		{"adoption by nobody", unformed, "POST", pathAdopt, "", "", `{"cluster_name":"test"}`, kv.CodeConflict},
		{
			"commit of nothing promised", unformed, "POST", formation.Path + "commit", "", "", `{"cluster_id":"x","target":"` +
				unformed.id() + `"}`, "",
		},
		{"malformed", formed, "POST", pathAdopt, own, "", `{"cluster_id":`, kv.CodeInvalidArgument},
		{
			"too big", formed, "POST", pathAdopt, own, "", `{"cluster_id":"` + strings.Repeat("x", peer.MaxCallBytes) + `"}`,
			kv.CodeInvalidArgument,
		},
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
	founders := []formation.Founder{testFounder("a"), testFounder("b"), {ID: "n", Name: "n"}}
	founders[0].RaftAddr, founders[1].RaftAddr = "nowhere:1", "nowhere:1"
	dir := dirWithPromise(t, formation.Promise{Proposer: "a", ClusterID: "X", Founders: founders})
	n := startNodeIn(t, dir, newFakeRaft(), "n", func(c *Config) { c.ServerID, c.BootstrapExpect = "n", 3 })
	adopt := formation.Invitation{ClusterID: "Y", ClusterName: "test", Seeds: []string{n.GossipAddr()}}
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
	if err != nil || st.ClusterID() != "X" {
		t.Errorf("on disk %s, %v", st.Describe(), err)
	}
}

func TestOpenChecksItsConfiguration(t *testing.T) {
	t.Parallel()
	open := func(change func(*Config)) error {
		st, err := OpenState(t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		f := &fakeConsensus{r: newFakeRaft(), id: "s"}
		port := newFakeRaft().net.open(t, "s", peer.Config{ServerID: "s", ClusterID: st.ClusterID, Addr: "r", Logger: slog.New(slog.DiscardHandler)})
		cfg := Config{State: st, Consensus: f, Directory: f, Status: func() Status { return Status{} }}
		cfg.Node = gossip.Node{
			Port: port, ServerID: "s", Name: "n", ClusterName: "test", RaftAddr: "r", HTTPAddr: "h", GossipAddr: "127.0.0.1:0",
			Logger: slog.New(slog.DiscardHandler), Timing: Timing{LeaveWithin: time.Millisecond},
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
		"expecting too many":    func(c *Config) { c.BootstrapExpect = formation.MaxFounders + 1 },
		"a nonvoter that forms": func(c *Config) { c.BootstrapExpect, c.Nonvoter = 3, true },
		"long id":               func(c *Config) { c.Name = strings.Repeat("x", 500) },
		"bad key":               func(c *Config) { c.GossipKeys = [][]byte{{1, 2, 3}} },
		"no port":               func(c *Config) { c.GossipAddr = "127.0.0.1" },
		"bad advertise port":    func(c *Config) { c.GossipAdvertise = "127.0.0.1:x" },
	} {
		if err := open(change); err == nil {
			t.Errorf("%s: opened", name)
		}
	}
}
