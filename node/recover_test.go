package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/kv"
)

// loseQuorum runs a node that writes the key k and adds a second voter, which doesn't exist. It returns a copy of the data
// directory that was made while the node ran, as if it had crashed.
func loseQuorum(t *testing.T, cfg config.Config) (crashed string) {
	t.Helper()
	n := openAlone(t, cfg)
	if got := sendRequest(t, n, http.MethodPut, "v"); got != "201 " {
		t.Fatal(got)
	}
	// The second voter counts as soon as it is in the log. The leader then lacks a quorum, and may step down before it
	// has reported the change as committed.
	if err := n.Consensus().AddVoter(t.Context(), "ghost", "127.0.0.1:1"); err != nil && !errors.Is(err, kv.ErrOutcomeUnknown) {
		t.Fatal(err)
	}
	if servers := n.Consensus().Configuration(); len(servers) != 2 {
		t.Fatalf("the configuration is %v, want two voters", servers)
	}
	crashed = filepath.Join(t.TempDir(), "crashed")
	if err := os.CopyFS(crashed, os.DirFS(cfg.DataDir)); err != nil {
		t.Fatal(err)
	}
	if err := n.Shutdown(context.Background()); err != nil {
		t.Fatal(err)
	}
	return crashed
}

func openAlone(t *testing.T, cfg config.Config) *Node {
	t.Helper()
	n, err := Open(t.Context(), cfg, Options{Logger: slog.New(slog.DiscardHandler), HeartbeatTimeout: 100 * time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// sendRequest sends a request for the key k and returns status and body. Its timeout suffices for a big value on a busy machine.
func sendRequest(t *testing.T, n *Node, method, body string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, "http://"+n.HTTPAddr()+"/v1/kv/k?timeout=1m", strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("%d %s", resp.StatusCode, b)
}

// TestRecoverAfterCrash stops a recovery after each of its steps. The node must never lead the old cluster alone, it must
// start, and another recovery must complete.
func TestRecoverAfterCrash(t *testing.T) {
	t.Parallel()
	cfg := aloneConfig(t)
	cfg.HTTPAddr, cfg.RaftAddr, cfg.GossipAddr = "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0"
	cfg.HTTPAdvertise, cfg.RaftAdvertise, cfg.GossipAdvertise = "127.0.0.1:0", "", ""
	crashed := loseQuorum(t, cfg)
	t.Run("corrupt", func(t *testing.T) {
		dir := filepath.Join(t.TempDir(), "data")
		err := os.CopyFS(dir, os.DirFS(crashed))
		if err := errors.Join(err, os.WriteFile(filepath.Join(dir, clusterName), []byte("corrupt"), 0o600)); err != nil {
			t.Fatal(err)
		}
		_, _, readErr := LastEntry(dir, nil)
		for _, err := range []error{readErr, (Recovery{Dir: dir}).Run(t.Context())} {
			if err == nil || !strings.Contains(err.Error(), "use another node of the cluster, or restore this data directory") {
				t.Error(err)
			}
		}
	})
	t.Run("removed", func(t *testing.T) { // the node was down, so its log doesn't show the removal
		dir := filepath.Join(t.TempDir(), "data")
		if err := os.CopyFS(dir, os.DirFS(crashed)); err != nil {
			t.Fatal(err)
		}
		st, err := cluster.OpenState(dir)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := st.SetRemoved(true); err != nil {
			t.Fatal(err)
		}
		_, _, readErr := LastEntry(dir, nil)
		for _, err := range []error{readErr, (Recovery{Dir: dir}).Run(t.Context())} {
			if err == nil || !strings.Contains(err.Error(), "was removed from its cluster") {
				t.Errorf("a removed node was accepted: %v", err)
			}
		}
	})
	for steps := range 5 {
		t.Run(fmt.Sprint(steps), func(t *testing.T) {
			cfg.DataDir = filepath.Join(t.TempDir(), "data")
			if err := os.CopyFS(cfg.DataDir, os.DirFS(crashed)); err != nil {
				t.Fatal(err)
			}
			n, err := openSurvivor(t.Context(), cfg.DataDir, nil)
			if err != nil {
				t.Fatal(err)
			}
			old := n.state.ClusterID()
			_, before := n.logs.Bounds()
			all, err := n.recoverySteps(t.Context(), Recovery{}, nil)
			if err != nil {
				t.Fatal(err)
			}
			for _, step := range all[:steps] {
				if err := step(); err != nil {
					t.Fatal(err)
				}
			}
			if _, last := n.logs.Bounds(); last != before && n.state.ClusterID() == old {
				t.Error("the node is alone in the old cluster")
			}
			if err := n.closeSurvivor(); err != nil {
				t.Fatal(err)
			}
			if err := openAlone(t, cfg).Shutdown(context.Background()); err != nil {
				t.Errorf("the node does not start and stop after the crash: %v", err)
			}
			if err := (Recovery{Dir: cfg.DataDir}).Run(t.Context()); err != nil {
				t.Fatal(err)
			}
			n = openAlone(t, cfg)
			if got := sendRequest(t, n, http.MethodGet, ""); got != "200 v" {
				t.Error(got)
			}
			if err := n.Shutdown(context.Background()); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestRecoverRejectsUnusableDir(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	f := openTestDir(t, dir)
	if _, err := f.identify("n1"); err != nil {
		t.Fatal(err)
	}
	if _, _, err := LastEntry(dir, nil); err == nil || !strings.Contains(err.Error(), "is in use") {
		t.Errorf("a running node: %v", err)
	}
	if err := f.close(); err != nil {
		t.Fatal(err)
	}
	if err := (Recovery{Dir: dir}).Run(t.Context()); err == nil ||
		!strings.Contains(err.Error(), "holds no data of a cluster") {
		t.Errorf("a node without Raft state: %v", err)
	}
}

// A majority of a cluster in memory mode can be lost, too. The data of the others is still in memory.
func TestRecoverInMemoryMode(t *testing.T) {
	t.Parallel()
	cfg := memoryConfig(t)
	n := openAlone(t, cfg)
	if got := sendRequest(t, n, http.MethodPut, "v"); got != "201 " {
		t.Fatal(got)
	}
	if err := n.Shutdown(context.Background()); err != nil {
		t.Fatal(err)
	}
	if _, index, err := LastEntry(cfg.DataDir, nil); err != nil || index == 0 {
		t.Errorf("last entry %d, %v", index, err)
	}
	if err := (Recovery{Dir: cfg.DataDir}).Run(t.Context()); err != nil {
		t.Fatal(err)
	}
	n = openAlone(t, cfg)
	if got := sendRequest(t, n, http.MethodGet, ""); got != "200 v" {
		t.Error(got)
	}
	if err := n.Shutdown(context.Background()); err != nil {
		t.Error(err)
	}
}

func memoryConfig(t *testing.T) config.Config {
	t.Helper()
	cfg := aloneConfig(t)
	cfg.HTTPAddr, cfg.RaftAddr, cfg.GossipAddr = "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0"
	cfg.HTTPAdvertise, cfg.RaftAdvertise, cfg.GossipAdvertise = "127.0.0.1:0", "", ""
	cfg.Badger.MemoryMode = true
	t.Cleanup(func() {
		if err := (&dataDir{root: cfg.DataDir}).freeMemory(); err != nil {
			t.Error(err)
		}
	})
	return cfg
}

// A snapshot that is being installed counts for the other files, also in memory mode.
func TestOtherBytesInMemoryMode(t *testing.T) {
	t.Parallel()
	n := openAlone(t, memoryConfig(t))
	const size = 16 << 20
	d := disk{n}
	before := d.Status().OtherBytes
	if err := os.WriteFile(n.dir.path(stateName, "installing"), bytes.Repeat([]byte{1}, size), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := d.Status().OtherBytes; got < before+size/2 { // the stores change meanwhile
		t.Errorf("%d bytes of other files after %d, with a new one of %d", got, before, size)
	}
	if err := n.Shutdown(context.Background()); err != nil {
		t.Error(err)
	}
}

func TestForceNewClusterRecoversOnlyOnce(t *testing.T) {
	t.Parallel()
	cfg := aloneConfig(t)
	cfg.HTTPAddr, cfg.RaftAddr, cfg.GossipAddr = "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0"
	cfg.HTTPAdvertise, cfg.RaftAdvertise, cfg.GossipAdvertise = "127.0.0.1:0", "", ""
	force := func(when string, want bool) {
		t.Helper()
		if got, err := (Recovery{Dir: cfg.DataDir}).Force(t.Context()); err != nil || got != want {
			t.Fatalf("%s: recovered is %v, %v", when, got, err)
		}
	}
	run := func(fn func(*Node)) {
		t.Helper()
		n := openAlone(t, cfg)
		if got := sendRequest(t, n, http.MethodGet, ""); got != "200 v" {
			t.Errorf("the key is %s", got)
		}
		fn(n)
		if err := n.Shutdown(context.Background()); err != nil {
			t.Fatal(err)
		}
	}
	force("without data", false)
	loseQuorum(t, cfg)
	force("with a second voter", true)
	force("before the next start", false)
	run(func(n *Node) {
		list := []roster.ListedMember{{Number: 7, Name: cfg.ID, PeerURLs: []string{"http://a:1"}}, {PeerURLs: []string{"http://b:1"}}}
		if err := n.Replica().Own().Enroll(t.Context(), list, &request.Trace{}); err != nil {
			t.Error(err)
		}
	})
	force("with an unstarted member", true)
	run(func(n *Node) {
		if roster := n.cluster.Roster(); len(roster) != 1 || roster[0].Number != 7 {
			t.Errorf("the members are %+v, want only number 7", roster)
		}
	})
	force("alone", false)
}
