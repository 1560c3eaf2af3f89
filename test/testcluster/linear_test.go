package testcluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/hashicorp/raft"

	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot"
	"github.com/settkv/sett/test/histories"
	"github.com/settkv/sett/test/long"
)

// Clients work on all nodes while leaders are disconnected, killed and transferred, and the network is partitioned in
// different ways. The history must be linearizable, and all nodes must have the same content.
func TestLinearizable(t *testing.T) {
	t.Parallel()
	l := linearizable{faults: long.Size(5, 14), enough: long.Size[int64](300, 2000), workers: 6, work: (*histories.Recorder).RegisterWorker, model: histories.Registers.ToModel()}
	l.check(t)
}

// workerPause is the time between two requests of a client that runs during faults. Without a pause, the clients take all CPU
// that is left.
var workerPause = long.Size(10*time.Millisecond, time.Millisecond)

// forHistories adapts the cluster to the recorders of package histories.
func (c *Cluster) forHistories() histories.Cluster {
	return histories.Cluster{Nodes: len(c.Nodes), Pause: workerPause, Do: func(ctx context.Context, i int, r Request) (Response, error) { return c.Do(ctx, c.Nodes[i], r) }}
}

// Transactions and range reads over several keys, together with range deletes and single writes, must form one
// linearizable history.
func TestLinearizableTransactions(t *testing.T) {
	t.Parallel()
	l := linearizable{faults: long.Size(3, 9), enough: long.Size[int64](250, 1500), workers: 5, work: (*histories.Recorder).TrioWorker, model: histories.Trios.ToModel()}
	l.check(t)
}

// linearizable is a test of a history: the operations of the workers during faults must fit the model.
type linearizable struct {
	faults  int
	enough  int64 // number of operations with a known outcome
	workers int
	work    func(*histories.Recorder, context.Context, histories.Cluster, *rand.Rand, *atomic.Int64)
	model   porcupine.Model
}

// check fails unless a history is proven linearizable. A stalled machine can leave so many operations without an outcome
// that the checker reaches no verdict. Another history is recorded then.
func (l linearizable) check(t *testing.T) {
	t.Helper()
	for range 3 {
		if l.try(t) != porcupine.Unknown {
			return
		}
		t.Log("the checker has reached no verdict in time")
	}
	t.Error("no history could be checked")
}

func (l linearizable) try(t *testing.T) porcupine.CheckResult {
	t.Helper()
	seed := seedOf(t)
	c := StartWith(t, 3, seed, FastElections)
	rng := rand.New(rand.NewPCG(seed, 7))
	rec := histories.NewRecorder()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	var wg sync.WaitGroup
	var number atomic.Int64
	for i := range l.workers {
		wrng := rand.New(rand.NewPCG(seed, uint64(100+i)))
		wg.Go(func() { l.work(rec, ctx, c.forHistories(), wrng, &number) })
	}
	progress := progressOf(c, &rec.Done)
	progress(50)
	counts := storm(t, c, rng, l.faults, progress)
	for rec.Done.Load() < l.enough {
		progress(min(50, l.enough-rec.Done.Load()))
	}
	cancel()
	wg.Wait()
	ops := rec.Operations()
	t.Logf("faults: %v; %d operations, %d with a known outcome", counts, len(ops), rec.Done.Load())

	result, info := porcupine.CheckOperationsVerbose(l.model, ops, long.Size(30*time.Second, time.Minute))
	if result == porcupine.Illegal {
		path := filepath.Join(os.TempDir(), fmt.Sprintf("sett-%s-%d.html", t.Name(), seed))
		t.Errorf("history is %s; picture in %s: %v", result, path, porcupine.VisualizePath(l.model, info, path))
	}
	sameContent(t, c)
	return result
}

// seedOf returns the seed of a test, or that of SETT_SEED, and logs how to reproduce the run.
func seedOf(t *testing.T) uint64 {
	t.Helper()
	seed := long.Seed(t)
	if s := os.Getenv("SETT_SEED"); s != "" {
		var err error
		seed, err = strconv.ParseUint(s, 10, 64)
		must(t, err)
	}
	t.Logf("seed %d: SETT_SEED=%d go test -run '^%s$' ./test/testcluster", seed, seed, t.Name())
	return seed
}

// progressOf returns a function that waits until done has grown by n.
func progressOf(c *Cluster, done *atomic.Int64) func(n int64) {
	return func(n int64) {
		c.t.Helper()
		from := done.Load()
		atLeast(c, 90*time.Second, "the clients to make progress", n, func() int64 { return done.Load() - from })
	}
}

// storm injects faults, one after another, and lets the cluster recover after each. It returns how often each fault
// occurred.
func storm(t *testing.T, c *Cluster, rng *rand.Rand, faults int, progress func(int64)) map[string]int {
	t.Helper()
	counts := map[string]int{}
	for range faults {
		counts[fault(t, c, rng, progress)]++
		c.Net.Heal()
		c.AwaitReady(30 * time.Second)
		progress(30)
	}
	return counts
}

// fault injects one fault and returns its name.
func fault(t *testing.T, c *Cluster, rng *rand.Rand, progress func(int64)) string {
	t.Helper()
	leader := c.Leader()
	ids := c.IDs()
	others := c.others(leader.ID)
	short := time.Duration(100+rng.IntN(1000)) * time.Millisecond
	switch rng.IntN(7) {
	case 0:
		// Clients still reach the disconnected leader. It must not serve stale data.
		c.Net.Isolate(leader.ID, others...)
		progress(30)
		wait.For(t.Context(), short)
		return "leader cut off"
	case 1:
		c.Net.Isolate(others[rng.IntN(len(others))], ids...)
		progress(30)
		return "follower cut off"
	case 2:
		// In one direction only: the leader receives nothing, but its messages arrive.
		for _, o := range others {
			c.Net.Block(o, leader.ID)
		}
		wait.For(t.Context(), short)
		return "leader deaf"
	case 3:
		for _, o := range others {
			c.Net.Block(leader.ID, o)
		}
		progress(20)
		return "leader mute"
	case 4:
		must(t, leader.Kill())
		progress(30)
		must(t, leader.Start())
		return "leader killed"
	case 5:
		ctx := within(t, 5*time.Second)
		if _, err := c.Do(ctx, leader, Request{Method: http.MethodPost, Path: "/v1/cluster/transfer", Body: "{}"}); err != nil {
			t.Logf("transfer: %v", err)
		}
		return "leadership moved"
	default:
		// Two followers can't reach each other, but the leader reaches both.
		c.Net.Isolate(others[0], others[1])
		c.Net.SetResetRate(0.01)
		wait.For(t.Context(), short)
		c.Net.SetResetRate(0)
		return "bridge"
	}
}

// sameContent compares the content of all nodes at one revision: the stored digest, one computed from disk, and one of an
// export. Writes of clients that gave up, and keys that expire, can still change a node during the comparison. So it
// retries the comparison until all nodes agree. Nodes with a real difference never do.
func sameContent(t *testing.T, c *Cluster) {
	t.Helper()
	var want kv.Digest
	c.Await(30*time.Second, "equal content at one revision on all nodes", func() error {
		want = c.Nodes[0].Running().FSM().Digest()
		for _, n := range c.Nodes {
			if err := contentIs(n, want); err != nil {
				return fmt.Errorf("%s: %w", n.ID, err)
			}
		}
		return nil
	})
	t.Logf("revision %d, digest %s on all nodes", want.Revision, want.Hash[:16])
}

// contentIs compares a node's content with a digest, in three ways.
func contentIs(n *Node, want kv.Digest) error {
	m := n.Running().FSM()
	if got := m.Digest(); got != want {
		return fmt.Errorf("digest %+v, want %+v", got, want)
	}
	if err := m.Scrub(context.Background()); err != nil {
		return err
	}
	l, r, err := m.Capture()
	if err != nil {
		return err
	}
	defer r.Close()
	dir, err := os.MkdirTemp("", "sett-export-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	exported, err := installedDigest(dir, l, r)
	if err != nil || exported != want {
		return fmt.Errorf("digest of an export %+v, want %+v: %w", exported, want, err)
	}
	return nil
}

// installedDigest installs the content of r in an empty directory, as a follower does, and returns the digest of the new state
// machine after it has verified it.
func installedDigest(dir string, l snapshot.Label, r *engine.Reader) (kv.Digest, error) {
	log := slog.New(slog.DiscardHandler)
	store, err := snapshot.OpenStore(snapshot.StoreConfig{Dir: filepath.Join(dir, "state"), Logger: log})
	if err != nil {
		return kv.Digest{}, err
	}
	defer store.Close()
	m, err := fsm.Open(fsm.Config{Store: store, Logger: log})
	if err != nil {
		return kv.Digest{}, err
	}
	defer m.Close()
	sink, err := store.Raft().Create(raft.SnapshotVersionMax, l.Index, l.Term, raft.DecodeConfiguration(l.Configuration), l.ConfigurationIndex, nil)
	if err != nil {
		return kv.Digest{}, err
	}
	if _, err := snapshot.WriteStream(sink, snapshot.Header{Label: l}, r); err != nil {
		return kv.Digest{}, errors.Join(err, sink.Cancel())
	}
	if err := sink.Close(); err != nil {
		return kv.Digest{}, err
	}
	_, installed, err := store.Raft().Open(sink.ID())
	if err != nil {
		return kv.Digest{}, err
	}
	defer installed.Close()
	if err := m.Install(installed); err != nil {
		return kv.Digest{}, err
	}
	return m.Digest(), m.Scrub(context.Background())
}
