package consensus

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/settkv/sett/test/long"
)

// TestSnapshotByBytes: a few large entries cause a snapshot before SnapshotThreshold entries were appended, and
// the log is then cut to its limit in bytes.
func TestSnapshotByBytes(t *testing.T) {
	t.Parallel()
	unit := long.Size[uint64](16<<10, 128<<10) // the size of an entry
	simulate(t, func(t *testing.T) {
		tc := newCluster(t, 1, func(_ string, cfg *Config) {
			cfg.SnapshotThresholdBytes, cfg.TrailingLogsBytes = 128*unit, 64*unit
			cfg.SnapshotInterval = time.Hour
		})
		l := tc.leader()
		for i := range 300 {
			if _, _, err := l.c.Propose(tc.ctx(testPatience), slices.Repeat([]byte{byte(i)}, int(unit))); err != nil {
				t.Fatal(err)
			}
		}
		tc.until("a snapshot", func() bool { return l.c.SnapshotIndex() > 0 })
		tc.until("a shorter log", func() bool {
			first, _ := l.logs.FirstIndex()
			return first > 1
		})
		index, err := l.c.Snapshot(tc.ctx(testPatience))
		if err != nil || index < l.c.CommitIndex() {
			t.Errorf("snapshot at %d, %v; committed %d", index, err, l.c.CommitIndex())
		}
		again, err := l.c.Snapshot(tc.ctx(testPatience))
		if err != nil || again < index {
			t.Errorf("a second snapshot with nothing new: %d, %v", again, err)
		}
	})
}

// TestYoungClusterSendsASnapshotOfALongLog: the log is far below all thresholds. A new server replays it only while it
// is short.
func TestYoungClusterSendsASnapshotOfALongLog(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc := newCluster(t, 1, func(_ string, cfg *Config) { cfg.SnapshotInterval = time.Hour })
		l := tc.put("first")
		replays := func(id string) bool {
			n := tc.start(id)
			if err := l.c.AddNonvoter(tc.ctx(testPatience), id, id+":7000"); err != nil {
				t.Fatal(err)
			}
			tc.sameEverywhere()
			first, _ := n.logs.FirstIndex()
			return first == 1
		}
		if _, err := l.c.Snapshot(tc.ctx(testPatience)); err != nil || !replays("early") {
			t.Fatalf("a short log was not replayed: %v", err)
		}
		tc.stop(tc.nodes[1])
		tc.nodes = tc.nodes[:1]
		const unit = 128 << 10
		for range maxReplayBytes / unit {
			tc.put(strings.Repeat("v", unit))
		}
		tc.until("the log to lose its first entry", func() bool {
			first, _ := l.logs.FirstIndex()
			return first == 2
		})
		if replays("late") {
			t.Error("a long log was replayed")
		}
	})
}

// slowSnapshots delays the reading of a snapshot.
type slowSnapshots struct {
	raft.SnapshotStore
	mu            sync.Mutex
	opening, gate chan struct{}
}

func (s *slowSnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, r, err := s.SnapshotStore.Open(id)
	s.mu.Lock()
	gate, opening := s.gate, s.opening
	s.mu.Unlock()
	if err != nil || gate == nil {
		return meta, r, err
	}
	<-opening
	return meta, &slowReader{ReadCloser: r, gate: gate}, nil
}

type slowReader struct {
	io.ReadCloser
	gate chan struct{}
}

func (r *slowReader) Read(b []byte) (int, error) {
	<-r.gate
	return r.ReadCloser.Read(b)
}

// TestLogIsKeptDuringInstall: the leader takes snapshots while it opens one for a follower and while the
// follower installs it. The leader keeps the log that the follower needs next, so one installation is enough.
func TestLogIsKeptDuringInstall(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		var mu sync.Mutex
		stores := map[string]*slowSnapshots{}
		tc := newCluster(t, 3, func(id string, cfg *Config) {
			mu.Lock()
			defer mu.Unlock()
			stores[id] = &slowSnapshots{SnapshotStore: cfg.Snapshots}
			cfg.Snapshots = stores[id]
			cfg.TrailingLogs = 4 // raft may notice a little later that the others have the last entries
		})
		var l *testNode
		for i := range 10 {
			l = tc.put(fmt.Sprint("before ", i))
		}
		// The log keeps few entries before the snapshot. A follower that lacks more entries would need the snapshot too.
		for id := range stores {
			tc.until(id+" has all entries", func() bool {
				m, ok := l.c.Match(id)
				return ok && m >= l.c.LastIndex()
			})
		}
		if _, err := l.c.Snapshot(tc.ctx(testPatience)); err != nil {
			t.Fatal(err)
		}
		gate := make(chan struct{})
		open := sync.OnceFunc(func() { close(gate) })
		defer open()
		opening := make(chan struct{})
		stores[l.id].mu.Lock()
		stores[l.id].gate, stores[l.id].opening = gate, opening
		stores[l.id].mu.Unlock()
		fresh := tc.start("n3")
		if err := l.c.AddNonvoter(tc.ctx(testPatience), "n3", "n3:7000"); err != nil {
			t.Fatal(err)
		}
		holding := func() bool { _, ok := l.c.held(); return ok }
		tc.until("an install", holding)
		installed := l.c.SnapshotIndex()
		for round := range 3 { // without the invariant, each snapshot would remove log that the follower needs
			for i := range 10 {
				tc.put(fmt.Sprintf("during %d %d", round, i))
			}
			if _, err := l.c.Snapshot(tc.ctx(testPatience)); err != nil {
				t.Fatal(err)
			}
			if round == 0 { // the snapshot was being opened so far; from here on it is sent
				close(opening)
			}
		}
		if first, _ := l.logs.FirstIndex(); first > installed+1 {
			t.Errorf("the log begins at %d, but the follower will need %d", first, installed+1)
		}
		open()
		tc.until("n3 caught up", func() bool {
			m, ok := l.c.Match("n3")
			return ok && m >= l.c.LastIndex()
		})
		if list, err := fresh.snaps.List(); err != nil || len(list) != 1 || list[0].Index > installed {
			t.Errorf("n3 did not go on from the snapshot it was sent: %+v, %v", list, err)
		}
		tc.sameEverywhere()
		tc.until("the log is let go", func() bool { return !holding() })
	})
}

// TestAppendEntriesIsBoundedInBytes: a follower that has missed many large entries receives all of them, in
// messages of bounded size.
func TestAppendEntriesIsBoundedInBytes(t *testing.T) {
	simulate(t, func(t *testing.T) {
		// Not parallel: the leader has only one follower, which must respond in time between big entries.
		args := &raft.AppendEntriesRequest{}
		for range maxAppendEntries {
			args.Entries = append(args.Entries, &raft.Log{Data: make([]byte, MaxEntryBytes)})
		}
		trimEntries(args)
		if n := len(args.Entries); n != maxBodyBytes/MaxEntryBytes {
			t.Errorf("%d entries of %d bytes", n, MaxEntryBytes)
		}
		args.Entries = []*raft.Log{{Data: make([]byte, maxBodyBytes+1)}}
		if trimEntries(args); len(args.Entries) != 1 {
			t.Error("a lone big entry was dropped")
		}

		tc := newCluster(t, 3, nil)
		l := tc.leader()
		f := tc.followers(l)[0]
		tc.net.Isolate(f.id, tc.ids()...)
		for i := range 40 {
			if _, _, err := l.c.Propose(tc.ctx(testPatience), slices.Repeat([]byte{byte(i)}, 250<<10)); err != nil {
				t.Fatal(err)
			}
		}
		tc.net.Heal()
		tc.sameEverywhere()
	})
}

type monotonicLogs struct{ raft.LogStore }

func (monotonicLogs) IsMonotonic() bool { return true }

// TestMeteredLogsStayMonotonic: meteredLogs reports the IsMonotonic of the store below.
func TestMeteredLogsStayMonotonic(t *testing.T) {
	t.Parallel()
	var plain, monotonic raft.LogStore = newMeteredLogs(raft.NewInmemStore(), 1), newMeteredLogs(monotonicLogs{raft.NewInmemStore()}, 1)
	if m, ok := plain.(raft.MonotonicLogStore); ok && m.IsMonotonic() {
		t.Error("a store that is not monotonic is reported as monotonic")
	}
	if m, ok := monotonic.(raft.MonotonicLogStore); !ok || !m.IsMonotonic() {
		t.Error("a monotonic store is reported as not monotonic")
	}
	if _, ok := plain.(raft.CommitTrackingLogStore); ok {
		t.Error("raft would restore committed logs from it")
	}
}

// voters encodes a configuration in which all servers vote.
func voters(ids ...raft.ServerID) []byte {
	var c raft.Configuration
	for _, id := range ids {
		c.Servers = append(c.Servers, raft.Server{ID: id, Address: raft.ServerAddress(id + ":7000")})
	}
	return raft.EncodeConfiguration(c)
}

// installAt makes n install an empty snapshot of server "a", which leads term.
func installAt(t *testing.T, n *testNode, index, term uint64, configuration []byte) {
	t.Helper()
	data := binary.BigEndian.AppendUint64(nil, index)
	if err := tell(n, &raft.InstallSnapshotRequest{
		RPCHeader: headerOf("a"), SnapshotVersion: raft.SnapshotVersionMax, Term: term, LastLogIndex: index, LastLogTerm: term,
		Size: int64(len(data)), Configuration: configuration, ConfigurationIndex: index,
	}, bytes.NewReader(data)).Error; err != nil {
		t.Fatal(err)
	}
}

// snapshotAt returns a store with an empty snapshot that ends at the given entry.
func snapshotAt(t *testing.T, index, term uint64, servers raft.Configuration) *raft.InmemSnapshotStore {
	t.Helper()
	snaps := raft.NewInmemSnapshotStore()
	_, trans := raft.NewInmemTransport("")
	sink, err := snaps.Create(raft.SnapshotVersionMax, index, term, servers, 1, trans)
	if err == nil {
		_, err = sink.Write(binary.BigEndian.AppendUint64(nil, index))
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := sink.Close(); err != nil {
		t.Fatal(err)
	}
	return snaps
}

// resume starts a server with a snapshot store, a term and a log. As in production, the log is monotonic.
func (tc *testCluster) resume(id string, snaps *raft.InmemSnapshotStore, term uint64, log []*raft.Log) *testNode {
	tc.t.Helper()
	store := raft.NewInmemStore()
	if err := errors.Join(store.StoreLogs(log), store.SetUint64([]byte("CurrentTerm"), term)); err != nil {
		tc.t.Fatal(err)
	}
	n := &testNode{id: id, fsm: newTestFSM(), inmem: store, logs: monotonicLogs{store}, snaps: snaps}
	tc.nodes = append(tc.nodes, n)
	tc.open(n)
	return n
}

// TestLogThatConflictsRightBehindTheSnapshot: a follower has uncommitted entries directly after an installed
// snapshot. It must replace them by the leader's entries. In this test nothing can be committed without that
// follower.
func TestLogThatConflictsRightBehindTheSnapshot(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc := newEmptyCluster(t, func(_ string, cfg *Config) { cfg.NoSnapshotRestoreOnStart = true })
		servers := raft.Configuration{Servers: []raft.Server{{ID: "ahead", Address: "ahead:7000"}, {ID: "behind", Address: "behind:7000"}}}
		log := []*raft.Log{{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(servers)}}
		for i := uint64(2); i <= 5; i++ {
			log = append(log, &raft.Log{Index: i, Term: 1, Type: raft.LogNoop})
		}
		tc.resume("behind", snapshotAt(t, 5, 1, servers), 2, []*raft.Log{{Index: 6, Term: 2, Type: raft.LogNoop}, {Index: 7, Term: 2, Type: raft.LogNoop}})
		ahead := tc.resume("ahead", raft.NewInmemSnapshotStore(), 3, append(log, &raft.Log{Index: 6, Term: 3, Type: raft.LogNoop}))
		if by := tc.put("committed by both"); by != ahead {
			t.Errorf("%s leads", by.id)
		}
	})
}

// TestLeaderReadsNoEntryThatIsGone: a snapshot can delete entries while the leader reads them to send them. The
// leader must then not send something else in their place.
func TestLeaderReadsNoEntryThatIsGone(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc := newCluster(t, 1, nil)
		l := tc.put("entry")
		index, err := l.c.Snapshot(tc.ctx(testPatience))
		if err != nil {
			t.Fatal(err)
		}
		if err := l.inmem.DeleteRange(1, index); err != nil {
			t.Fatal(err)
		}
		var got raft.Log
		if err := (raftLogs{l.c.logs, l.c.trans}).GetLog(index, &got); !errors.Is(err, raft.ErrLogNotFound) {
			t.Errorf("entry %d reads as %+v, %v", index, got, err)
		}
	})
}

// TestInstallOverAConflictingLog: a follower's uncommitted entries end before, at or after the end of the leader's snapshot.
// After the installation it must take the leader's entries. In this test nothing can be committed without that follower.
func TestInstallOverAConflictingLog(t *testing.T) {
	t.Parallel()
	for _, last := range []uint64{4, 5, 20} {
		t.Run(fmt.Sprintf("%d entries", last), func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				tc := newEmptyCluster(t, func(_ string, cfg *Config) { cfg.NoSnapshotRestoreOnStart = true })
				servers := raft.Configuration{Servers: []raft.Server{{ID: "ahead", Address: "ahead:7000"}, {ID: "behind", Address: "behind:7000"}}}
				log := []*raft.Log{{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(servers)}}
				for i := uint64(2); i <= last; i++ {
					log = append(log, &raft.Log{Index: i, Term: 2, Type: raft.LogNoop})
				}
				tc.resume("behind", raft.NewInmemSnapshotStore(), 2, log)
				ahead := tc.resume("ahead", snapshotAt(t, 5, 3, servers), 3, []*raft.Log{{Index: 6, Term: 3, Type: raft.LogNoop}})
				if by := tc.put("committed by both"); by != ahead {
					t.Errorf("%s leads", by.id)
				}
			})
		})
	}
}

// TestDuplicateAfterAnInstallIsNotRejected: the first message after a snapshot arrives twice before raft has processed it.
// A rejection would send the leader back to the snapshot, which the follower refuses by then.
func TestDuplicateAfterAnInstallIsNotRejected(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		n := newEmptyCluster(t, nil).resume("f", raft.NewInmemSnapshotStore(), 2, []*raft.Log{{Index: 1, Term: 2, Type: raft.LogNoop}})
		installAt(t, n, 1, 3, voters("a"))
		responses := make(chan raft.RPCResponse, 1)
		arrive := func() raft.RPC {
			a := &raft.AppendEntriesRequest{
				RPCHeader: headerOf("a"), Term: 3, PrevLogEntry: 1, PrevLogTerm: 3, Entries: []*raft.Log{{Index: 2, Term: 3, Type: raft.LogNoop}},
			}
			return raft.RPC{Command: a, RespChan: n.c.matchSnapshot(a, responses)}
		}
		for i, rpc := range []raft.RPC{arrive(), arrive()} {
			n.c.trans.inbox.toRaft <- rpc
			if got := <-responses; got.Error == nil && !got.Response.(*raft.AppendEntriesResponse).Success {
				t.Errorf("message %d was rejected", i)
			}
		}
		if last := n.c.LastIndex(); last != 2 {
			t.Errorf("the log ends at %d, want 2", last)
		}
	})
}

// fullOnce is a log on a disk that is full at the first append.
type fullOnce struct {
	monotonicLogs
	rejected atomic.Bool
}

func (l *fullOnce) StoreLogs(logs []*raft.Log) error {
	if !l.rejected.Swap(true) {
		return errors.New("the disk is full")
	}
	return l.monotonicLogs.StoreLogs(logs)
}

// TestFullDiskAfterTruncation: a follower deletes conflicting entries, and its disk has no free space for the leader's.
// It must take them once there is free space. In this test nothing can be committed without that follower.
func TestFullDiskAfterTruncation(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc := newEmptyCluster(t, func(id string, cfg *Config) {
			if id == "behind" {
				cfg.Logs = &fullOnce{monotonicLogs: monotonicLogs{cfg.Logs}}
			}
		})
		servers := raft.Configuration{Servers: []raft.Server{{ID: "ahead", Address: "ahead:7000"}, {ID: "behind", Address: "behind:7000"}}}
		first := &raft.Log{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(servers)}
		log := []*raft.Log{first}
		for i := uint64(2); i <= 20; i++ {
			log = append(log, &raft.Log{Index: i, Term: 2, Type: raft.LogNoop})
		}
		tc.resume("behind", raft.NewInmemSnapshotStore(), 2, log)
		ahead := tc.resume("ahead", raft.NewInmemSnapshotStore(), 3, []*raft.Log{first, {Index: 2, Term: 3, Type: raft.LogNoop}})
		if by := tc.put("committed by both"); by != ahead {
			t.Errorf("%s leads", by.id)
		}
	})
}

// TestTrailingLogsByBytes: the part of the log that stays has a size in bytes, whatever the sizes of the entries are.
func TestTrailingLogsByBytes(t *testing.T) {
	t.Parallel()
	const limit = 1 << 20
	store := raft.NewInmemStore()
	logs := newMeteredLogs(store, limit)
	last, bytes := uint64(0), map[uint64]int64{}
	add := func(n, size int) {
		t.Helper()
		for range n {
			last++
			l := &raft.Log{Index: last, Data: make([]byte, size)}
			bytes[last] = entryBytes(l)
			if err := logs.StoreLog(l); err != nil {
				t.Fatal(err)
			}
		}
	}
	check := func(when string) {
		t.Helper()
		n, longer := logs.trailing(last)
		if !longer {
			t.Fatalf("%s: the log counts as short", when)
		}
		var sum int64
		for i := last - n + 1; i <= last; i++ {
			sum += bytes[i]
		}
		if biggest := bytes[last-n]; sum > limit || sum+biggest+limit/markParts < limit {
			t.Errorf("%s: %d entries of %d bytes stay, the limit is %d", when, n, sum, limit)
		}
	}
	add(100, 100)
	if n, longer := logs.trailing(last); longer {
		t.Errorf("of a short log %d entries stay", n)
	}
	add(20_000, 100)
	check("small entries")
	add(7, 200<<10)
	check("then a few big ones")
	add(20_000, 100)
	check("small ones again")

	// After a restart, the entries that were there before count too.
	logs = newMeteredLogs(store, limit)
	logs.measure(t.Context(), last, 1<<30)
	add(1, 100)
	check("after a restart")
	add(2, 200<<10)
	check("after a restart and big entries")

	// Entries that are replaced must not leave marks behind.
	if err := store.DeleteRange(last-9, last); err != nil {
		t.Fatal(err)
	}
	last -= 10
	add(30, 100<<10)
	check("after a truncation")
}

// TestInstallIsPaced: a snapshot is sent at InstallRate, but at least twice as fast as the log grows.
func TestInstallIsPaced(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		tc := newCluster(t, 1, func(_ string, cfg *Config) { cfg.InstallRate = 1 << 20 })
		l := tc.leader()
		began := time.Now()
		p := l.c.pace(bytes.NewReader(make([]byte, 64<<20)), "", l.c.logs.bytes.Load())
		if _, err := io.CopyN(io.Discard, p, 512<<10); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took < 400*time.Millisecond {
			t.Errorf("half of what a second allows was sent in %v", took)
		}
		l.c.logs.bytes.Add(32 << 20) // the log grows far beyond the rate
		if _, err := io.Copy(io.Discard, p); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took > 20*time.Second {
			t.Errorf("the rest took %v, a minute at the rate", took)
		}
	})
}

// TestLogIsKeptUntilCaughtUp: after the installation the log stays until the follower has it, but not if that takes more
// log than the snapshot has bytes, and not on a full disk.
func TestLogIsKeptUntilCaughtUp(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		var full atomic.Bool
		tc := newCluster(t, 3, func(_ string, cfg *Config) {
			cfg.SnapshotThresholdBytes, cfg.DiskFull = 1<<20, full.Load
		})
		l := tc.leader()
		f := tc.followers(l)[0]
		tc.until("contact", func() bool { _, ok := l.c.Match(f.id); return ok })
		tc.net.Isolate(f.id, tc.ids()...)
		const size = 100 << 20
		has, _ := l.c.Match(f.id)
		holding := func() bool {
			first, ok := l.c.held()
			if ok && first != has {
				t.Errorf("the log is kept from %d, the follower has %d", first, has)
			}
			return ok
		}
		install := func() {
			t.Helper()
			l.c.installing(f.id, &install{has: has, size: size})()
			if !holding() {
				t.Fatal("the log goes although the follower lacks entries")
			}
		}
		for i := range 2 * minTrailing {
			tc.put(fmt.Sprint("missed ", i))
		}
		install()
		l.c.logs.bytes.Add(size - 1)
		if !holding() {
			t.Error("the log goes although a new snapshot would cost more")
		}
		l.c.logs.bytes.Add(2)
		if holding() {
			t.Error("more log than the snapshot has bytes is kept")
		}
		install()
		full.Store(true)
		if holding() {
			t.Error("the log is kept on a full disk")
		}
		full.Store(false)
		install()
		tc.net.Heal()
		tc.until("the log goes when the follower has it", func() bool { _, ok := l.c.held(); return !ok })
	})
}
