package fsm

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
)

// The oldest revision fills many change blocks, which stay until another revision is the oldest. That may happen
// between two steps of a trim.
func TestTrimGoesOnWhenHistoryIsCompactedMeanwhile(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	for page := range 10 {
		ops := make([]kv.Op, 1000)
		for i := range ops {
			ops[i] = put(fmt.Sprintf("a rather long name of a key/%d/%d", page, i), fmt.Sprintf("%0200d", i))
		}
		m.mustTxn(ops...)
	}
	emptied := m.mustTxn(kv.Op{Kind: kv.OpDeleteRange}).Revision
	m.apply(EncodeCompact(emptied))

	tr := trimmer{f: m.FSM}
	for range 12 {
		if more, err := tr.step(); err != nil || !more {
			t.Fatal(more, err)
		}
	}
	m.mustTxn(put("a", "1"))
	m.apply(EncodeCompact(m.mustTxn(put("a", "2")).Revision))
	for more := true; more; {
		var err error
		if more, err = tr.step(); err != nil {
			t.Fatal(err)
		}
	}
	tr.end()
	for i := range 3 {
		m.apply(EncodeCompact(m.mustTxn(put("a", fmt.Sprint(i))).Revision))
		if _, err := m.Trim(context.Background()); err != nil {
			t.Fatal(err)
		}
	}
	if m.state.History > 1000 {
		t.Fatalf("%d bytes of history are left", m.state.History)
	}
}

// A node that crashed while it trimmed the history of a revision must start, even if its stored digest is that of the
// revision before.
func TestStartWithinATrim(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for _, oldest := range []kv.Revision{3, 4} {
		m := newMachine(t)
		ops := make([]kv.Op, checkpointChanges) // enough changes for the digest to be stored with them
		for i := range ops {
			ops[i] = put(fmt.Sprintf("a rather long name of a key, so that there are some blocks/%d", i), strings.Repeat("v", 1200))
		}
		m.mustTxn(ops...)
		m.mustTxn(ops[:checkpointChanges-10]...)
		m.mustTxn(put("a", "1"))
		m.apply(EncodeCompact(oldest))
		for more := true; more; {
			tr := trimmer{f: m.FSM}
			var err error
			if more, err = tr.step(); err != nil {
				t.Fatal(err)
			}
			if m.state.Trimmed == 2 || !more {
				m.crash()
				m.checkDigest()
				if _, err := m.Trim(context.Background()); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
}

// A watch may start at the oldest revision while the values that it replaced are being removed.
func TestWatchWithinATrim(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	ops := make([]kv.Op, 5000)
	for i := range ops {
		ops[i] = put(fmt.Sprint(i), strings.Repeat("v", 300))
	}
	m.mustTxn(ops...)
	oldest := m.mustTxn(kv.Op{Kind: kv.OpDeleteRange}).Revision
	m.apply(EncodeCompact(oldest))
	m.cfg.OnFatal = func(err error) { t.Errorf("the node stops: %v", err) }
	tr := trimmer{f: m.FSM}
	for more := true; more; {
		var err error
		if more, err = tr.step(); err != nil {
			t.Fatal(err)
		}
		w, err := m.Watch(kv.Watch{From: oldest, Previous: true})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := w.Next(context.Background()); err != nil && !errors.Is(err, kv.ErrCompacted) {
			t.Fatal(err)
		}
		w.Close()
	}
}

// A scan whose hold has expired must not continue with keys missing, even if only the revision after its own is being
// trimmed.
func TestScanOutlivesItsHold(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	ops := make([]kv.Op, 5000)
	for i := range ops {
		ops[i] = put(fmt.Sprintf("a rather long name of a key/%04d", i), "")
	}
	m.mustTxn(ops...)
	s, err := m.Scan(kv.Scan{}, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	s.Next()
	m.mustTxn(kv.Op{Kind: kv.OpDeleteRange})
	m.apply(EncodeCompact(m.mustTxn(put("a", "")).Revision))
	for o := range m.holds.revs {
		o.until = time.Time{}
	}
	tr := trimmer{f: m.FSM}
	for m.state.Trimmed < s.Revision() || m.state.History > 300_000 {
		if more, err := tr.step(); err != nil || !more {
			t.Fatal(more, err)
		}
	}
	s.opened = time.Time{} // makes the scan continue in a new commit
	n := 1
	for s.Next() {
		n++
	}
	if !errors.Is(s.Err(), kv.ErrCompacted) {
		t.Errorf("%d of %d keys: %v", n, len(ops), s.Err())
	}
}

// The sender of a snapshot may have removed a part of the history that a scan on the receiver reads.
func TestScanThroughInstallAmidATrim(t *testing.T) {
	t.Parallel()
	leader, follower := newMachine(t), newMachine(t)
	both := func(cmd []byte) {
		leader.apply(cmd)
		follower.apply(cmd)
	}
	ops := make([]kv.Op, 2000)
	for i := range ops {
		ops[i] = put(fmt.Sprintf("a rather long name of a key/%04d", i), "")
	}
	both(mustTxnCommand(t, ops...))
	s, err := follower.Scan(kv.Scan{}, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	s.Next()
	both(mustTxnCommand(t, kv.Op{Kind: kv.OpDeleteRange}))
	both(mustTxnCommand(t, put("a", "")))
	both(EncodeCompact(leader.state.Rev))
	leader.mustTxn(put("b", ""))
	tr := trimmer{f: leader.FSM}
	for whole := leader.state.History; leader.state.Trimmed < s.Revision() || leader.state.History == whole; {
		if more, err := tr.step(); err != nil || !more {
			t.Fatal(more, err)
		}
	}
	leader.snapshot()
	s.im.Close() // the install waits for open readers
	if err := follower.receive(leader); err != nil {
		t.Fatal(err)
	}
	s.opened = time.Time{} // makes the scan continue in a new commit
	n := 1
	for s.Next() {
		n++
	}
	if !errors.Is(s.Err(), kv.ErrCompacted) {
		t.Errorf("%d of %d keys: %v", n, len(ops), s.Err())
	}
}

// Apply waits for each commit of a trim, so the commits must be small.
func TestTrimmingBigValuesIsNoBigCommit(t *testing.T) {
	long.NoRace(t)
	t.Parallel()
	m := newMachine(t)
	m.mustTxn(put("k", "1"))
	m.mustTxn(put("k", "2"))
	// Pretend that the second put ended values of 12 GB.
	w, err := m.store.Engine().Begin()
	if err != nil {
		t.Fatal(err)
	}
	var block mvcc.BlockWriter
	for i := range uint32(200) {
		block.Add(w, &mvcc.Change{KeyChange: mvcc.KeyChange{Kind: kv.EventPut, Rev: 3, Key: "k"}, Ended: []mvcc.Run{{Rev: 2, N: i, Count: 1000}}}, &m.state)
	}
	block.End(w, 0, false)
	if err := w.Commit(m.state.Encode()); err != nil {
		t.Fatal(err)
	}
	m.apply(EncodeCompact(m.mustTxn(put("k", "3")).Revision))
	before := m.store.Engine().Stats()
	if _, err := m.Trim(context.Background()); err != nil {
		t.Fatal(err)
	}
	after := m.store.Engine().Stats()
	if n := int(after.CommittedBytes-before.CommittedBytes) / int(after.Commits-before.Commits); n > m.store.Engine().BatchBytes() {
		t.Errorf("a commit of the trim has %d bytes", n)
	}
}

// A node that cannot read its change blocks would keep all history from then on, so it must report the corruption.
func TestTrimReportsCorruption(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	for range 4 {
		m.mustTxn(put("k", ""))
	}
	w, err := m.store.Engine().Begin()
	if err != nil {
		t.Fatal(err)
	}
	w.Delete(mvcc.DataSet(0).BlockKey(3, 0))
	m.checkpoint(w) // otherwise the start would need that block
	if err := w.Commit(m.state.Encode()); err != nil {
		t.Fatal(err)
	}
	m.apply(EncodeCompact(5))
	var fatal error
	m.cfg.OnFatal = func(err error) { fatal = err }
	if _, err := m.Trim(context.Background()); !errors.Is(err, kv.ErrCorruption) || !errors.Is(fatal, kv.ErrCorruption) {
		t.Errorf("%v, the node stops with %v", err, fatal)
	}
	// A scrub at the next start must find the same corruption. Otherwise the node would stop again and again.
	m.restart()
	if err := m.Scrub(context.Background()); !errors.Is(err, kv.ErrCorruption) {
		t.Errorf("the verification after the restart: %v", err)
	}
}

// A step of a trim that waits for an install must not hold a reader of the old database, because the install waits for
// all readers.
func TestInstallDoesNotWaitForATrim(t *testing.T) {
	leader, lagging := newMachine(t), newMachine(t)
	lagging.closeGrace = 30 * time.Second
	lagging.restart()
	for _, m := range []*machine{leader, lagging} {
		for range 10 {
			m.mustTxn(put("k", "v"))
		}
		m.apply(EncodeCompact(9))
	}
	leader.mustTxn(put("k", "last"))
	leader.snapshot()
	stepped := make(chan error, 1)
	var began time.Time
	lagging.cfg.Phase = func(phase string, begin bool) {
		if phase != "install" || !begin {
			return
		}
		go func() {
			_, err := (&trimmer{f: lagging.FSM}).step()
			stepped <- err
		}()
		stacks := make([]byte, 1<<20)
		for !bytes.Contains(stacks[:runtime.Stack(stacks, true)], []byte("(*trimmer).commit(")) {
			runtime.Gosched()
		}
		began = time.Now()
	}
	if err := lagging.receive(leader); err != nil {
		t.Fatal(err)
	}
	if took := time.Since(began); took >= lagging.closeGrace {
		t.Errorf("the install took %v", took)
	}
	if err := <-stepped; err != nil {
		t.Error(err)
	}
}

// Long keys fill more than one transaction of the engine. A trim that is rejected again and again must not use up the
// remaining space.
func TestTrimWithoutRoomWritesNothing(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	write := func() {
		for page := range 10 {
			ops := make([]kv.Op, 60)
			for i := range ops {
				ops[i] = put(fmt.Sprintf("%01000d", page*len(ops)+i), "v")
			}
			m.mustTxn(ops...)
		}
		m.apply(EncodeCompact(m.mustTxn(put("a", "1")).Revision))
	}
	trim := func(free bool) (commits uint64) {
		m.mayFree = func(int) bool { return free }
		before := m.store.Engine().Stats().Commits
		if _, err := m.Trim(t.Context()); err != nil {
			t.Fatal(err)
		}
		return m.store.Engine().Stats().Commits - before
	}
	write()
	trim(true)
	write()
	if n := trim(false); n > 0 {
		t.Errorf("%d commits without free space", n)
	}
	if n := trim(true); n == 0 || m.state.History > 1000 {
		t.Errorf("%d commits, and %d bytes of history are left", n, m.state.History)
	}
}

// A node that stopped in the middle of a step of a trim is not corrupt.
func TestScrubWithinATrim(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	var logs []Log
	for i := range 4 { // one delivery, so that one block contains all changes
		cmd, err := encodeTxn(kv.Txn{Then: []kv.Op{put("k", strings.Repeat("v", i))}}, 0)
		if err != nil {
			t.Fatal(err)
		}
		logs = append(logs, m.entry(0, cmd))
	}
	m.ApplyBatch(logs)
	m.apply(EncodeCompact(4))
	tr := trimmer{f: m.FSM, limited: 3}
	if err := tr.commit([][]byte{mvcc.DataSet(0).HistoryKey("k", 2)}, 0, m.state.Trimmed); err != nil {
		t.Fatal(err)
	}
	m.crash()
	if err := m.Scrub(context.Background()); err != nil {
		t.Error(err)
	}
}
