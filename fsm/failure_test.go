package fsm

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/crash"
	"github.com/settkv/sett/test/long"
)

// A node must not skip an unknown command, and must leave the disk as it is.
func TestUnknownCommandStopsTheNode(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	var fatal error
	m.cfg.OnFatal = func(err error) { fatal = err }
	if r := m.apply([]byte{200, 1, 2}); r[0].Err == nil || r[0].Err.Outcome != kv.OutcomeUnknown {
		t.Errorf("%+v", r)
	}
	if !errors.Is(fatal, kv.ErrUnknownVersion) {
		t.Errorf("%v", fatal)
	}
}

// A corrupt value makes every read of it fail and stops the node. No write may build on it.
func TestRotIsNotServed(t *testing.T) {
	t.Parallel()
	for name, use := range map[string]func(m *machine) error{
		"get": func(m *machine) error { _, _, err := m.Get("k", 0); return err },
		"view": func(m *machine) error {
			_, err := m.View(kv.Txn{Then: []kv.Op{{Kind: kv.OpGet, Key: "k"}}}, 0, nil)
			return err
		},
		"append": func(m *machine) error {
			_, err := m.txn(kv.Txn{Then: []kv.Op{{Kind: kv.OpAppend, Key: "k", Value: []byte("+")}}})
			return err
		},
		"scrub": func(m *machine) error { return m.Scrub(context.Background()) },
		"scan": func(m *machine) error {
			s, err := m.Scan(kv.Scan{}, 0)
			if err != nil {
				return err
			}
			defer s.Close()
			for s.Next() {
			}
			return s.Err()
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			m.mustTxn(kv.Op{Kind: kv.OpPut, Key: "k", Value: bytes.Repeat([]byte("rot in here "), 20)})
			m.cacheBytes = -1 // a cache would rightly serve its intact copy
			m.restart()       // flushes everything to tables
			m.rots.Store(true)
			crash.FlipInTables(t, m.dir, []byte("rot in here"))
			var fatal error
			m.cfg.OnFatal = func(err error) { fatal = err }
			err := use(m)
			if err == nil || fatal == nil && name != "scrub" {
				t.Errorf("%v, the node stops with %v", err, fatal)
			}
		})
	}
}

// A node that ignored an unknown field would diverge from the nodes that know it.
func TestUnknownFieldStopsTheNode(t *testing.T) {
	t.Parallel()
	for _, kind := range []byte{command.KindInit, command.KindSettings, command.KindMember} {
		m := newMachine(t)
		var fatal error
		m.cfg.OnFatal = func(err error) { fatal = err }
		m.apply(append([]byte{kind}, `{"of_a_later_version":1}`...))
		if !errors.Is(fatal, kv.ErrUnknownVersion) {
			t.Errorf("command %d: %v", kind, fatal)
		}
	}
}

// After a crash between two commands, the entry is delivered again. Its commands must see the same pins as without the
// crash.
func TestCrashWithinAnEntry(t *testing.T) {
	t.Parallel()
	whole, crashed := newMachine(t), newMachine(t)
	crashed.batchBytes = 1 // each command is committed by itself
	var last Log
	for _, m := range []*machine{whole, crashed} {
		for i := range 9 {
			m.mustTxn(put("k", fmt.Sprint(i)))
		}
		m.ApplyBatch([]Log{m.entry(1000, command.EncodePin(4, time.Second))})
		last = m.entry(1500, EncodeLead(time.UnixMilli(5000)), mustTxnCommand(t, put("x", "")), EncodeCompact(8))
	}
	whole.ApplyBatch([]Log{last})
	// An unknown command stops the machine in the middle of the entry, like a crash.
	en, err := command.DecodeEntry(last.Data)
	if err != nil {
		t.Fatal(err)
	}
	crashed.cfg.OnFatal = func(error) {}
	crashed.ApplyBatch([]Log{{Index: last.Index, Term: last.Term, Data: command.EncodeBatch(en.Stamp, en.Origin, [][]byte{en.Commands[0], en.Commands[1], {0xff}})}})
	if crashed.err() == nil || crashed.state.Sub != 2 {
		t.Fatalf("it came to %+v", crashed.state.Position)
	}
	crashed.crash()
	if got, want := crashed.dump(), whole.dump(); got != want {
		t.Errorf("they differ:\n%s", firstDifference(got, want))
	}
}

// A running trim must not skip history of the installed database that the old database had trimmed already.
func TestTrimThroughInstall(t *testing.T) {
	long.NoRace(t)
	t.Parallel()
	leader, lagging := newMachine(t), newMachine(t)
	both := func(cmd []byte) {
		leader.ApplyBatch([]Log{leader.entry(0, cmd)})
		lagging.ApplyBatch([]Log{lagging.entry(0, cmd)})
	}
	for i := range 5000 {
		both(mustTxnCommand(t, put("k", fmt.Sprint(i))))
	}
	both(EncodeCompact(4900))
	leader.mustTxn(put("k", "last"))
	trim := trimmer{f: lagging.FSM}
	for range 5 {
		if _, err := trim.step(); err != nil {
			t.Fatal(err)
		}
	}
	leader.snapshot()
	meta, rc, err := openSnapshot(leader.store)
	if err != nil {
		t.Fatal(err)
	}
	sink, err := createSink(lagging.store, meta)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.Copy(sink, rc); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(rc.Close(), sink.Close()); err != nil {
		t.Fatal(err)
	}
	if err := restoreSink(lagging, sink.ID()); err != nil {
		t.Fatal(err)
	}
	if lagging.state.Trimmed != 0 {
		t.Fatalf("trimmed up to %d", lagging.state.Trimmed)
	}
	for more := true; more; {
		if more, err = trim.step(); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := leader.Trim(context.Background()); err != nil {
		t.Fatal(err)
	}
	if _, err := lagging.Trim(context.Background()); err != nil {
		t.Fatal(err)
	}
	if got, want := lagging.dump(), leader.dump(); got != want {
		t.Errorf("the histories differ:\n%s", firstDifference(got, want))
	}
}

// Removed history counts only once, even if a node stops several times while it trims a big revision.
func TestTrimsCutOff(t *testing.T) {
	long.NoRace(t)
	t.Parallel()
	m := newMachine(t)
	ops := make([]kv.Op, 8000)
	for i := range ops {
		ops[i] = put(fmt.Sprintf("%05d", i), strings.Repeat("v", 500))
	}
	m.mustTxn(ops...)
	m.mustTxn(kv.Op{Kind: kv.OpDeleteRange})
	m.apply(EncodeCompact(m.state.Rev))
	want := m.state.History
	m.mustTxn(ops...)
	m.mustTxn(ops...)
	for range 5 {
		trim := trimmer{f: m.FSM}
		for range 2 {
			if _, err := trim.step(); err != nil {
				t.Fatal(err)
			}
		}
	}
	if _, err := m.Trim(context.Background()); err != nil || m.state.History != want {
		t.Errorf("the history takes %d bytes, want %d, %v", m.state.History, want, err)
	}
}
