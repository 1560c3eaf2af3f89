package consensus

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/settkv/sett/cluster/peer"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/test/faultnet"
	"github.com/settkv/sett/test/long"
)

const (
	// These times are short, so that the tests are fast, but long enough for a busy machine with the race
	// detector.
	testHeartbeat = 500 * time.Millisecond
	testLease     = 500 * time.Millisecond
	testPatience  = 20 * time.Second
)

// testEnvelope encodes an entry as a type byte and length-prefixed commands.
type testEnvelope struct{}

func (testEnvelope) Batch(cmds [][]byte) []byte {
	b := []byte{'B'}
	for _, c := range cmds {
		b = binary.AppendUvarint(b, uint64(len(c)))
		b = append(b, c...)
	}
	return b
}

func (testEnvelope) Chunk(id uint64, seq int, last bool, part []byte) []byte {
	b := []byte{'C'}
	if last {
		b[0] = 'L'
	}
	b = binary.BigEndian.AppendUint64(b, id)
	b = binary.BigEndian.AppendUint32(b, uint32(seq))
	return append(b, part...)
}

// testFSM records the applied commands in order, and the entry that each came from.
type testFSM struct {
	mu        sync.Mutex
	cmds      []string
	byIndex   map[uint64]string // the whole entry
	staged    map[uint64][]byte
	delivered uint64
	restored  uint64 // the last entry of the newest snapshot that was restored; byIndex may lack entries up to it
	changed   chan struct{}
	hold      chan struct{} // if set, ApplyBatch waits for it
	entries   int
}

func newTestFSM() *testFSM {
	return &testFSM{byIndex: make(map[uint64]string), staged: make(map[uint64][]byte), changed: make(chan struct{})}
}

func (f *testFSM) Apply(*raft.Log) any { panic("not used: ApplyBatch is") }

func (f *testFSM) ApplyBatch(logs []*raft.Log) []any {
	f.mu.Lock()
	hold := f.hold
	f.mu.Unlock()
	if hold != nil {
		<-hold
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	out := make([]any, len(logs))
	for i, l := range logs {
		if l.Type == raft.LogCommand {
			f.entries++
			f.byIndex[l.Index] = string(l.Data)
			out[i] = f.applyEntry(l)
		}
		f.delivered = l.Index
	}
	close(f.changed)
	f.changed = make(chan struct{})
	return out
}

func (f *testFSM) applyEntry(l *raft.Log) []any {
	data := l.Data[1:]
	var results []any
	switch l.Data[0] {
	case 'B':
		for len(data) > 0 {
			n, k := binary.Uvarint(data)
			cmd := string(data[k : k+int(n)])
			data = data[k+int(n):]
			f.cmds = append(f.cmds, cmd)
			results = append(results, fmt.Sprintf("ok:%d:%d", l.Index, len(cmd)))
		}
	case 'C', 'L':
		id := binary.BigEndian.Uint64(data)
		f.staged[id] = append(f.staged[id], data[12:]...)
		if l.Data[0] == 'L' {
			cmd := string(f.staged[id])
			delete(f.staged, id)
			f.cmds = append(f.cmds, cmd)
			results = append(results, fmt.Sprintf("ok:%d:%d", l.Index, len(cmd)))
		} else {
			results = []any{}
		}
	}
	return results
}

func (f *testFSM) WaitDelivered(ctx context.Context, index uint64) error {
	for {
		f.mu.Lock()
		done, changed := f.delivered >= index, f.changed
		f.mu.Unlock()
		if done {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (f *testFSM) applied() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.cmds)
}

func (f *testFSM) entry(index uint64) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.byIndex[index]
}

// recordedFrom returns the first index for which entry is exact: it returns "" only if no command was applied there.
func (f *testFSM) recordedFrom() uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.restored + 1
}

type testSnapshot struct {
	cmds      []string
	delivered uint64
}

func (f *testFSM) Snapshot() (raft.FSMSnapshot, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return &testSnapshot{slices.Clone(f.cmds), f.delivered}, nil
}

func (s *testSnapshot) Persist(sink raft.SnapshotSink) error {
	b := binary.BigEndian.AppendUint64(nil, s.delivered)
	for _, c := range s.cmds {
		b = binary.AppendUvarint(b, uint64(len(c)))
		b = append(b, c...)
	}
	if _, err := sink.Write(b); err != nil {
		_ = sink.Cancel()
		return err
	}
	return sink.Close()
}

func (*testSnapshot) Release() {}

func (f *testFSM) Restore(r io.ReadCloser) error {
	b, err := io.ReadAll(r)
	if err != nil || len(b) < 8 {
		return errors.Join(err, r.Close())
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.delivered, f.cmds = binary.BigEndian.Uint64(b), nil
	f.restored = f.delivered
	for b = b[8:]; len(b) > 0; {
		n, k := binary.Uvarint(b)
		f.cmds = append(f.cmds, string(b[k:k+int(n)]))
		b = b[k+int(n):]
	}
	close(f.changed)
	f.changed = make(chan struct{})
	return r.Close()
}

// testNode is one server, with the parts that survive a restart.
type testNode struct {
	id    string
	fsm   *testFSM
	logs  raft.LogStore
	inmem *raft.InmemStore
	snaps *raft.InmemSnapshotStore
	port  *peer.Port
	c     *Consensus
}

// testCluster is a cluster in this process on a network with faults.
type testCluster struct {
	t         testing.TB
	net       *faultnet.Network
	rng       *rand.Rand
	nodes     []*testNode
	clusterID string
	tune      func(id string, cfg *Config)
	logger    *slog.Logger
}

// newCluster starts and bootstraps a cluster of n voters.
func newCluster(t testing.TB, n int, tune func(id string, cfg *Config)) *testCluster {
	t.Helper()
	tc := newEmptyCluster(t, tune)
	var servers []roster.Server
	for i := range n {
		id := fmt.Sprintf("n%d", i)
		tc.start(id)
		servers = append(servers, roster.Server{ID: id, Addr: id + ":7000", Voter: true})
	}
	for _, n := range tc.nodes {
		if err := n.c.Bootstrap(servers); err != nil {
			t.Fatal(err)
		}
	}
	return tc
}

// production gives a server the default timeouts.
func production(_ string, cfg *Config) {
	cfg.HeartbeatTimeout, cfg.LeaseTimeout, cfg.RPCTimeout = 0, 0, 0
}

// neverTimeOut disables raft's own elections.
func (tc *testCluster) neverTimeOut() {
	tc.t.Helper()
	for _, n := range tc.nodes {
		rc := n.c.raft.ReloadableConfig()
		rc.HeartbeatTimeout, rc.ElectionTimeout = time.Hour, time.Hour
		if err := n.c.raft.ReloadConfig(rc); err != nil {
			tc.t.Fatal(err)
		}
		c := n.c
		c.goRun(func() { // raft derives the interval of heartbeats from the timeout
			for wait.For(c.ctx, c.cfg.HeartbeatTimeout/10) {
				if c.IsLeader() {
					wait.Signal(c.kick)
				}
			}
		})
	}
}

// led starts a cluster of three voters and disables raft's own elections, so that no timeout replaces the
// leader.
func led(t *testing.T) (tc *testCluster, of tenure, leader *testNode, followers []*testNode) {
	t.Helper()
	tc = newCluster(t, 3, production)
	leader = tc.put("first")
	tc.neverTimeOut()
	tc.sameEverywhere()
	return tc, tenure{leader.id, leader.c.Term()}, leader, tc.followers(leader)
}

// park blocks a server's raft main loop until release is called.
func park(n *testNode) (release func()) {
	response := make(chan raft.RPCResponse) // unbuffered, so that raft blocks until it is read
	n.c.trans.inbox.toRaft <- raft.RPC{
		Command:  &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}, // rejected: term 0
		RespChan: response,
	}
	return func() { <-response }
}

// headerOf returns the header of the messages of server id.
func headerOf(id string) raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(id), Addr: []byte(id)}
}

// tell passes a message to a server's raft and returns the response. snapshot is nil unless the message installs one.
func tell(n *testNode, message any, snapshot io.Reader) raft.RPCResponse {
	response := make(chan raft.RPCResponse, 1)
	n.c.trans.inbox.toRaft <- raft.RPC{Command: message, Reader: snapshot, RespChan: response}
	return <-response
}

func newEmptyCluster(t testing.TB, tune func(id string, cfg *Config)) *testCluster {
	t.Helper()
	seed := long.Seed(t)
	t.Logf("seed %d", seed)
	tc := &testCluster{
		t: t, net: faultnet.New(seed), rng: rand.New(rand.NewPCG(seed, 1)),
		clusterID: "cluster-a", tune: tune, logger: slog.New(slog.DiscardHandler),
	}
	tc.net.Latency = 200 * time.Microsecond
	if os.Getenv("SETT_TEST_LOG") != "" {
		tc.logger = slog.New(slog.NewTextHandler(os.Stderr, nil))
	}
	t.Cleanup(func() {
		tc.net.Heal()
		var wg sync.WaitGroup
		for _, n := range tc.nodes {
			wg.Go(func() { tc.stop(n) })
		}
		wg.Wait()
	})
	return tc
}

// start opens a new server that no configuration contains yet.
func (tc *testCluster) start(id string) *testNode {
	tc.t.Helper()
	store := raft.NewInmemStore()
	n := &testNode{id: id, fsm: newTestFSM(), inmem: store, logs: store, snaps: raft.NewInmemSnapshotStore()}
	tc.nodes = append(tc.nodes, n)
	tc.open(n)
	return n
}

// listen opens a port for a node.
func (tc *testCluster) listen(id, addr string) *peer.Port {
	tc.t.Helper()
	l, err := tc.net.Listen(id, addr)
	if err != nil {
		tc.t.Fatal(err)
	}
	return peer.Open(peer.Config{
		ServerID: id, ClusterID: func() string { return tc.clusterID }, Addr: addr, Listener: l, Dial: l.DialContext, Logger: tc.logger,
	})
}

func (tc *testCluster) config(n *testNode) Config {
	cfg := Config{
		ServerID: n.id, Streams: n.port.Streams(peer.Raft), Logs: n.logs, Stable: n.inmem, Snapshots: n.snaps,
		FSM: n.fsm, Envelope: testEnvelope{},
		LeaderCommand: func(_ context.Context, term uint64) ([]byte, error) {
			return fmt.Appendf(nil, "lead %d %s", term, n.id), nil
		},
		HeartbeatTimeout: testHeartbeat, LeaseTimeout: testLease, RPCTimeout: testHeartbeat,
		Logger: tc.logger.With("node", n.id),
	}
	if tc.tune != nil {
		tc.tune(n.id, &cfg)
	}
	cfg.Logs = monotonicLogs{cfg.Logs} // as a node's log, which raft clears when it installs a snapshot
	return cfg
}

func (tc *testCluster) open(n *testNode) { tc.openAt(n, n.id+":7000") }

func (tc *testCluster) openAt(n *testNode, addr string) {
	tc.t.Helper()
	n.port = tc.listen(n.id, addr)
	c, err := Open(tc.config(n))
	if err != nil {
		tc.t.Fatal(err)
	}
	n.c = c
}

func (tc *testCluster) stop(n *testNode) {
	ctx, cancel := context.WithTimeout(context.Background(), testPatience)
	defer cancel()
	if err := n.c.Shutdown(ctx); err != nil {
		tc.t.Errorf("shut down %s: %v", n.id, err)
	}
	_ = n.port.Close()
}

// until waits until cond holds.
func (tc *testCluster) until(what string, cond func() bool) {
	tc.t.Helper()
	tick := time.NewTicker(2 * time.Millisecond)
	defer tick.Stop()
	deadline := time.After(testPatience)
	for !cond() {
		select {
		case <-tick.C:
		case <-deadline:
			tc.t.Fatalf("not in time: %s", what)
		}
	}
}

// leader waits for a node, other than not, that leads a ready term.
func (tc *testCluster) leader(not ...*testNode) *testNode {
	tc.t.Helper()
	var found *testNode
	tc.until("a leader", func() bool {
		for _, n := range tc.nodes {
			if slices.Contains(not, n) {
				continue
			}
			if _, ok := n.c.Ready(); ok {
				found = n
				return true
			}
		}
		return false
	})
	return found
}

func (tc *testCluster) followers(leader *testNode) []*testNode {
	return slices.DeleteFunc(slices.Clone(tc.nodes), func(n *testNode) bool { return n == leader })
}

func (tc *testCluster) ids() []string {
	var ids []string
	for _, n := range tc.nodes {
		ids = append(ids, n.id)
	}
	return ids
}

func (tc *testCluster) ctx(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	tc.t.Cleanup(cancel)
	return ctx
}

// put proposes cmd on the current leader until it is applied. It may be applied twice.
func (tc *testCluster) put(cmd string) *testNode {
	tc.t.Helper()
	var by *testNode
	tc.until("a write of "+cmd, func() bool {
		by = tc.leader()
		_, _, err := by.c.Propose(tc.ctx(time.Second), []byte(cmd))
		return err == nil
	})
	return by
}

// checkOutcomes checks that all servers are equal, that each acknowledged write was applied once, and that no
// rejected one was.
func (tc *testCluster) checkOutcomes(acked, refused map[string]bool) {
	tc.t.Helper()
	tc.sameEverywhere()
	count := map[string]int{}
	for _, cmd := range tc.nodes[0].fsm.applied() {
		count[cmd]++
	}
	for cmd := range acked {
		if count[cmd] != 1 {
			tc.t.Errorf("acknowledged write %s was applied %d times", cmd, count[cmd])
		}
	}
	for cmd := range refused {
		if count[cmd] != 0 {
			tc.t.Errorf("write %s was reported as not applied, but was applied", cmd)
		}
	}
}

// sameEverywhere waits until all nodes have received the leader's committed entries, and compares them by
// index.
func (tc *testCluster) sameEverywhere() {
	tc.t.Helper()
	l := tc.put("mark")
	index, err := l.c.ReadIndex(tc.ctx(testPatience))
	if err != nil {
		tc.t.Fatal(err)
	}
	for _, n := range tc.nodes {
		if err := n.fsm.WaitDelivered(tc.ctx(testPatience), index); err != nil {
			tc.t.Fatalf("%s: %v", n.id, err)
		}
	}
	for _, n := range tc.nodes {
		for i := max(l.fsm.recordedFrom(), n.fsm.recordedFrom()); i <= index; i++ {
			if a, b := l.fsm.entry(i), n.fsm.entry(i); a != b {
				tc.t.Fatalf("index %d: %s has %q, %s has %q", i, l.id, a, n.id, b)
			}
		}
		// An abandoned attempt of put, or a new leader, may have appended more entries meanwhile.
		tc.until(fmt.Sprintf("%s and %s have applied the same commands", l.id, n.id), func() bool {
			return slices.Equal(l.fsm.applied(), n.fsm.applied())
		})
	}
}
