package node

import (
	"context"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/test/long"
)

// crowdedFollower is a voter that needs a snapshot, and has no space for it.
type crowdedFollower struct {
	*Node
	others  []*Node
	ballast string // the file that fills its disk
}

// newCrowdedFollower puts the ballast into the directory that pattern matches within the data directory.
func newCrowdedFollower(t *testing.T, pattern string) crowdedFollower {
	t.Helper()
	long.Test(t)
	open := func(cfg config.Config) *Node {
		cfg.TrailingLogs, cfg.ReplaceAfter = 1, time.Second
		n := openAlone(t, cfg)
		t.Cleanup(func() { failOn(t, n.Shutdown(context.Background())) })
		return n
	}
	n1 := open(memberConfig(t, "n1", 3, "127.0.0.1:1"))
	f := crowdedFollower{others: []*Node{n1, open(memberConfig(t, "n2", 3, n1.GossipAddr()))}}
	cfg := memberConfig(t, "n3", 3, n1.GossipAddr())
	long.Need(t, "a disk of its own", syscall.Mount("tmpfs", cfg.DataDir, "tmpfs", 0, "size=320m"), os.ErrPermission)
	t.Cleanup(func() { failOn(t, syscall.Unmount(cfg.DataDir, syscall.MNT_DETACH)) })
	late := open(cfg)
	failOn(t, late.WaitReady(t.Context()))
	sendRequest(t, late, http.MethodPut, "old")
	awaitResponse(t, late, "200 old")
	f.Node, cfg.GossipAddr = late, late.GossipAddr()
	f.await(t, func() bool { return len(late.fsm.Records()) == 3 })
	stopNode(t, late)
	for range 5 {
		sendRequest(t, n1, http.MethodPut, "new")
	}
	for _, n := range f.others {
		awaitResponse(t, n, "200 new")
		_, err := n.consensus.Snapshot(t.Context())
		failOn(t, err)
	}
	f.ballast = filepath.Join(onlyFile(t, cfg.DataDir, pattern), "ballast")
	failOn(t, os.WriteFile(f.ballast, make([]byte, 200<<20), 0o600))
	cfg.Join, cfg.BootstrapExpect = nil, 1 // like the first node of a cluster
	f.Node = open(cfg)
	return f
}

func (f crowdedFollower) await(t *testing.T, done func() bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for !done() {
		if !wait.For(ctx, 20*time.Millisecond) {
			t.Fatalf("the follower still reports %+v", f.served().Ready())
		}
	}
}

func (f crowdedFollower) keepsItsData(t *testing.T) {
	t.Helper()
	stopNode(t, f.Node)
	var out strings.Builder
	failOn(t, Inspect(&out, f.cfg.DataDir, Inspection{Keys: true}))
	if !strings.Contains(out.String(), "node: n3, server "+f.ServerID()) || !strings.Contains(out.String(), `key "k"`) {
		t.Errorf("the identity or the data is gone:\n%s", &out)
	}
}

func TestOutdatedDataStaysWithoutAQuorum(t *testing.T) {
	f := newCrowdedFollower(t, "state/gen-*")
	f.await(t, f.restarting.Load)
	stopNode(t, f.others[1])
	f.keepsItsData(t)
}

func TestOutdatedDataStaysIfTheDiskHasGrown(t *testing.T) {
	f := newCrowdedFollower(t, "state/gen-*")
	f.await(t, f.restarting.Load)
	failOn(t, os.Remove(f.ballast))
	f.keepsItsData(t)
}

func TestOutdatedDataStaysIfTheSnapshotWouldNotFit(t *testing.T) {
	f := newCrowdedFollower(t, ".")
	f.await(t, func() bool {
		_, needBytes, _ := f.store.InstallFailure()
		return needBytes > 0
	})
	f.restartIfOutdated(t.Context())
	f.keepsItsData(t)
}

func TestOutdatedFollowerReturnsAsANewServer(t *testing.T) {
	f := newCrowdedFollower(t, "state/gen-*")
	f.await(t, f.restarting.Load)
	stopNode(t, f.Node)
	hasGivenUp(t, f.cfg.DataDir)
	n := openAlone(t, f.cfg)
	defer stopNode(t, n)
	awaitResponse(t, n, "200 new")
	if n.ServerID() == f.ServerID() {
		t.Error("the server has kept its id without its votes")
	}
}

func hasGivenUp(t *testing.T, dir string) {
	t.Helper()
	for _, err := range []error{Inspect(io.Discard, dir, Inspection{}), (Recovery{Dir: dir}).Run(t.Context())} {
		if err == nil || !strings.Contains(err.Error(), "has given up its data") {
			t.Errorf("an offline command returns %v", err)
		}
	}
}

// The node could form a cluster by itself, so only its identity keeps it from serving an empty store.
func TestInterruptedDeletionIsCompleted(t *testing.T) {
	t.Parallel()
	deleted := []string{clusterName, "raft/log", "raft/*", "state/CURRENT", "state/*"}
	for step := range len(deleted) + 1 {
		cfg := memberConfig(t, "n1", 1)
		old := openAlone(t, cfg)
		sendRequest(t, old, http.MethodPut, "old")
		stopNode(t, old)
		id := deletingIdentity(cfg.ID, old.state.ClusterID())
		_, err := old.dir.writeIdentity(id)
		failOn(t, err)
		for _, pattern := range deleted[:step] {
			paths, _ := filepath.Glob(old.dir.path(pattern))
			for _, path := range paths {
				failOn(t, os.RemoveAll(path))
			}
		}
		hasGivenUp(t, cfg.DataDir)
		foreign := old.dir.path(stateName, "monday.backup")
		failOn(t, os.WriteFile(foreign, nil, 0o600))

		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		n, err := Open(ctx, cfg, old.opts)
		cancel()
		failOn(t, err)
		failOn(t, os.Remove(foreign)) // it is still there
		url := "http://" + n.HTTPAddr() + "/v1/kv/k?consistency=stale&timeout=100ms"
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
		failOn(t, err)
		resp, err := http.DefaultClient.Do(req)
		failOn(t, err)
		failOn(t, resp.Body.Close())
		if resp.StatusCode != http.StatusServiceUnavailable || n.fsm.Info().Applied != 0 || n.identity.Deleting {
			t.Errorf("step %d: a stale read gets %s at entry %d of %+v", step, resp.Status, n.fsm.Info().Applied, n.identity)
		}
		stopNode(t, n)
		if (Recovery{Dir: cfg.DataDir}).Run(t.Context()) == nil {
			t.Errorf("step %d: the empty node was recovered", step)
		}
	}
}
