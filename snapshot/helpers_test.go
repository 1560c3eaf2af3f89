package snapshot

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/settkv/sett/internal/storage/engine"
)

// within fails the test if fn does not return within a generous time limit.
func within(t *testing.T, what string, fn func()) {
	t.Helper()
	done := make(chan struct{})
	go func() { defer close(done); fn() }()
	select {
	case <-done:
	case <-time.After(20 * time.Second):
		t.Fatalf("%s hangs", what)
	}
}

// eventually polls until ok returns true, with a deadline.
func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	tick := time.NewTicker(2 * time.Millisecond)
	defer tick.Stop()
	deadline := time.After(20 * time.Second)
	for !ok() {
		select {
		case <-tick.C:
		case <-deadline:
			t.Fatalf("%s does not happen", what)
		}
	}
}

var testServers = raft.Configuration{Servers: []raft.Server{
	{ID: "one", Address: "127.0.0.1:1", Suffrage: raft.Voter},
	{ID: "two", Address: "127.0.0.1:2", Suffrage: raft.Nonvoter},
}}

// machine is a small state machine on a Store. Revision r was made by raft entry indexOf(r). All changes are recorded
// as the model.
type machine struct {
	t     testing.TB
	store *Store

	mu       sync.Mutex
	history  []change // in the order of commits
	revision uint64
	// beforeCapture is called at the start of each Capture.
	beforeCapture func()
}

// change is one change of a revision. Without a value it deletes the key.
type change struct {
	revision   uint64
	key, value string
}

func indexOf(revision uint64) uint64 { return 2*revision + 3 }

func testConfig(t testing.TB, dir string) StoreConfig {
	return StoreConfig{
		Dir:    dir,
		Engine: engine.Config{MinFreeBytes: 1 << 20},
		OnFatal: func(err error) {
			t.Errorf("fatal: %v", err)
		},
	}
}

// startMachine opens a machine in a new directory.
func startMachine(t testing.TB, change func(*StoreConfig)) *machine {
	t.Helper()
	cfg := testConfig(t, filepath.Join(t.TempDir(), "state"))
	if change != nil {
		change(&cfg)
	}
	s, err := OpenStore(cfg)
	if err != nil {
		t.Fatal(err)
	}
	m := &machine{t: t, store: s}
	s.SetSource(m)
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Errorf("close: %v", err)
		}
	})
	return m
}

// put commits one revision that writes value under each key; "" deletes the keys.
func (m *machine) put(value string, keys ...string) {
	m.t.Helper()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.revision++
	changes := []change{{m.revision, fmt.Sprintf("e%08d", m.revision), strconv.Itoa(len(keys))}}
	for _, k := range keys {
		changes = append(changes, change{m.revision, k, value})
	}
	w, err := m.store.Engine().Begin()
	if err != nil {
		m.t.Errorf("begin: %v", err)
		return
	}
	for _, c := range changes {
		if c.value == "" {
			w.Delete([]byte(c.key))
		} else {
			w.Set([]byte(c.key), []byte(c.value))
		}
	}
	if err := w.Commit(engineState(m.revision)); err != nil {
		m.t.Errorf("commit: %v", err)
	}
	m.history = append(m.history, changes...)
}

func engineState(revision uint64) []byte { return fmt.Appendf(nil, "engine at %d", revision) }

func (m *machine) label(rev uint64) Label {
	return Label{
		Index: indexOf(rev), Term: 1 + rev/7, Configuration: raft.EncodeConfiguration(testServers), ConfigurationIndex: 1,
		Revision: rev, State: fmt.Appendf(nil, "state of %d", rev),
		ClusterID: "cluster", ServerID: "server", Time: time.Unix(1700000000, 0).UTC(),
	}
}

func (m *machine) Admit(Label) error { return nil }

func (*machine) VerifyContent(context.Context, *engine.Reader) error { return nil }

func (m *machine) Capture() (Label, *engine.Reader, error) {
	if m.beforeCapture != nil {
		m.beforeCapture()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	r, err := m.store.Engine().Read()
	if err != nil {
		return Label{}, nil, err
	}
	return m.label(m.revision), r, nil
}

// model returns the expected export at rev.
func (m *machine) model(rev uint64) recordList {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := map[string]string{}
	if rev > 0 {
		now["\x00s"] = string(engineState(rev))
	}
	for _, c := range m.history {
		switch {
		case c.revision > rev:
		case c.value == "":
			delete(now, c.key)
		default:
			now[c.key] = c.value
		}
	}
	var out recordList
	for _, k := range slices.Sorted(maps.Keys(now)) {
		out = append(out, engine.Record{Key: []byte(k), Value: []byte(now[k])})
	}
	return out
}

// labelOf returns the store's label with its State.
func labelOf(t testing.TB, s *Store) Label {
	t.Helper()
	l, _ := s.Label()
	var err error
	if l.State, err = s.LabelState(); err != nil {
		t.Fatal(err)
	}
	return l
}

// contentOf exports the store's current database.
func contentOf(t testing.TB, s *Store) recordList {
	t.Helper()
	r, err := s.Engine().Read()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	var list recordList
	if err := r.Export(func(rec engine.Record) error { list = append(list, cloneRecord(rec)); return nil }); err != nil {
		t.Fatal(err)
	}
	return list
}

func sameContent(got, want recordList) error {
	if len(got) != len(want) {
		return fmt.Errorf("%d records, want %d", len(got), len(want))
	}
	for i := range got {
		if !reflect.DeepEqual(got[i], want[i]) {
			return fmt.Errorf("record %d is %q (%d bytes), want %q (%d bytes)", i, got[i].Key, len(got[i].Value), want[i].Key, len(want[i].Value))
		}
	}
	return nil
}

// takeSnapshot takes a local snapshot as raft does.
func (m *machine) takeSnapshot() error {
	m.mu.Lock()
	l := m.label(m.revision)
	eng := m.store.Engine()
	m.mu.Unlock()
	return commitLabel(m.store, l, eng)
}

func commitLabel(s *Store, l Label, eng *engine.Engine) error {
	sink, err := s.Raft().Create(raft.SnapshotVersionMax, l.Index, l.Term, testServers, l.ConfigurationIndex, nil)
	if err != nil {
		return err
	}
	if err := sink.(*Sink).Commit(l, eng); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

// open opens the current snapshot; one must have been taken.
func (m *machine) open() (*raft.SnapshotMeta, io.ReadCloser) {
	m.t.Helper()
	meta, r, err := m.tryOpen()
	if err != nil {
		m.t.Fatal(err)
	}
	return meta, r
}

func (m *machine) tryOpen() (*raft.SnapshotMeta, io.ReadCloser, error) {
	list, err := m.store.Raft().List()
	if err != nil {
		return nil, nil, err
	}
	if len(list) != 1 {
		return nil, nil, fmt.Errorf("%d snapshots", len(list))
	}
	return m.store.Raft().Open(list[0].ID)
}

// stream returns the whole live stream as bytes.
func (m *machine) stream() (*raft.SnapshotMeta, []byte) {
	m.t.Helper()
	meta, r := m.open()
	defer r.Close()
	b, err := io.ReadAll(r)
	if err != nil {
		m.t.Fatal(err)
	}
	return meta, b
}

func sinkFor(t testing.TB, s *Store, meta *raft.SnapshotMeta) raft.SnapshotSink {
	t.Helper()
	sink, err := s.Raft().Create(meta.Version, meta.Index, meta.Term, meta.Configuration, meta.ConfigurationIndex, nil)
	if err != nil {
		t.Fatal(err)
	}
	return sink
}

// receive installs a stream as raft does for an InstallSnapshot, up to the sink's Close.
func receive(s *Store, meta *raft.SnapshotMeta, r io.Reader) (id string, err error) {
	sink, err := s.Raft().Create(meta.Version, meta.Index, meta.Term, meta.Configuration, meta.ConfigurationIndex, nil)
	if err != nil {
		return "", err
	}
	n, err := io.Copy(sink, r)
	if err == nil && n != meta.Size {
		err = errors.New("short read")
	}
	if err != nil {
		return "", errors.Join(err, sink.Cancel())
	}
	if err := sink.Close(); err != nil {
		return "", err
	}
	return sink.ID(), nil
}

// restore switches to the installed snapshot, as raft and the state machine do.
func restore(s *Store, id string) (Label, error) {
	meta, r, err := s.Raft().Open(id)
	if err != nil {
		return Label{}, err
	}
	defer r.Close()
	pending, err := PendingID(io.LimitReader(r, meta.Size))
	if err != nil {
		return Label{}, err
	}
	l, err := s.Switch(pending, func() {})
	if err == nil && (l.Index != meta.Index || l.Term != meta.Term) {
		err = fmt.Errorf("switched to index %d, meta says %d", l.Index, meta.Index)
	}
	return l, err
}

func mustInstall(t testing.TB, s *Store, meta *raft.SnapshotMeta, stream []byte) Label {
	t.Helper()
	id, err := receive(s, meta, bytes.NewReader(stream))
	if err != nil {
		t.Fatal(err)
	}
	l, err := restore(s, id)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// generationsIn returns the generation directories of a store's directory.
func generationsIn(t testing.TB, dir string) []string {
	t.Helper()
	names, err := generations(dir)
	if err != nil {
		t.Fatal(err)
	}
	return names
}

// measureStream returns the exact length of the stream that WriteStream would write.
func measureStream(h Header, src exporter) (uint64, error) {
	sum, err := WriteStream(nil, h, src)
	return sum.Bytes, err
}
