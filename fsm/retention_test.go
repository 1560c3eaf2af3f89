package fsm

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/kv"
)

func TestRetained(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	for i := range 20 {
		cmd, err := encodeTxn(kv.Txn{Then: []kv.Op{put("k", strings.Repeat("v", 99))}}, 0)
		if err != nil {
			t.Fatal(err)
		}
		m.ApplyBatch([]Log{m.entry(uint64(1000+10*i), cmd)}) // revision i+2 at 1000+10i, 100 bytes each
	}
	for _, c := range []struct {
		ms, bytes uint64
		want      kv.Revision
	}{
		{0, 0, 1}, {1000, 0, 1}, {1001, 0, 2}, {1010, 0, 2}, {1011, 0, 3}, {5000, 0, 21},
		{0, 100_000, 1}, {0, 2000, 1}, {0, 1000, 10}, {0, 1, 20}, {1100, 500, 15}, {1195, 500, 21},
	} {
		if got, err := m.Retained(c.ms, c.bytes); err != nil || got != c.want {
			t.Errorf("since %d, at most %d bytes: revision %d, want %d: %v", c.ms, c.bytes, got, c.want, err)
		}
	}
	m.apply(EncodeCompact(10))
	if got, err := m.Retained(0, 0); err != nil || got != 10 {
		t.Errorf("after compaction to 10: %d, %v", got, err)
	}
	w, err := m.store.Engine().Begin()
	if err != nil {
		t.Fatal(err)
	}
	w.Delete(mvcc.DataSet(0).BlockKey(21, 0))
	if err := w.Commit(m.state.Encode()); err != nil {
		t.Fatal(err)
	}
	var fatal error
	m.cfg.OnFatal = func(err error) { fatal = err }
	if _, err := m.Retained(5000, 0); !errors.Is(err, kv.ErrCorruption) || !errors.Is(fatal, kv.ErrCorruption) {
		t.Errorf("without the newest changes: %v, the node stops with %v", err, fatal)
	}
}

// A node that was down receives hours of changes at once. If it leads later, it must not keep them all as long as the
// newest of them.
func TestRetainedAfterOneDelivery(t *testing.T) {
	t.Parallel()
	one, bundled := newMachine(t), newMachine(t)
	const step = 2 * mvcc.BlockTime
	for i := range uint64(50) {
		one.ApplyBatch([]Log{one.entry((i+1)*step, mustTxnCommand(t, put("k", "v")))})
	}
	bundled.ApplyBatch(one.log[1:])
	for ms := uint64(step); ms < 52*step; ms += step / 4 {
		want, err := one.Retained(ms, 0)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := bundled.Retained(ms, 0); err != nil || got != want {
			t.Errorf("since %d ms: revision %d after one delivery, %d after 50: %v", ms, got, want, err)
		}
	}
}

// Pins keep history, and a compaction reports the pins that limit it.
func TestPins(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	for i := range 9 {
		m.mustTxn(put("k", fmt.Sprint(i)))
	}
	at := func(stamp uint64, cmd []byte) Result { return m.ApplyBatch([]Log{m.entry(stamp, cmd)})[0][0] }
	a := at(1000, command.EncodePin(4, time.Second)).Pin
	b := at(1000, command.EncodePin(6, time.Hour)).Pin
	// An idle cluster has no other entries that end pins.
	if ms, ok, err := m.NextExpiry(); err != nil || !ok || ms != 2000 {
		t.Fatalf("the next expiry is at %d %v %v, want that of the first pin", ms, ok, err)
	}
	if c := at(1000, EncodeCompact(8)).Compaction; c.To != 4 || !slices.Equal(c.HeldBy, []string{a.ID, b.ID}) {
		t.Fatalf("%+v", c)
	}
	if c := at(2001, EncodeCompact(8)).Compaction; c.To != 6 || !slices.Equal(c.HeldBy, []string{b.ID}) {
		t.Fatalf("after the first has ended: %+v", c)
	}
	if r := at(2001, command.EncodePin(5, time.Hour)); r.Err == nil || r.Err.Code != kv.CodeCompacted ||
		r.Err.OldestRevision != 6 {
		t.Fatalf("a pin of what is gone: %+v", r)
	}
	if r := at(2000, EncodeUnpin(a.ID)); r.Err == nil || r.Err.Code != kv.CodeNotFound {
		t.Fatalf("%+v", r)
	}
	if r := at(2000, EncodeUnpin(b.ID)); r.Err != nil || len(m.Pins()) != 0 {
		t.Fatal(r.Err)
	}
	if c := at(2000, EncodeCompact(8)).Compaction; c.To != 8 || len(c.HeldBy) != 0 {
		t.Fatalf("%+v", c)
	}
	for i := range maxPins {
		if r := at(3000, command.EncodePin(9, kv.MaxPinTTL)); r.Err != nil {
			t.Fatalf("pin %d: %v", i, r.Err)
		}
	}
	// A temporary rejection is not stored, because the client retries the request with the same key.
	once := func() Result {
		return at(3000, command.EncodeOnce(kv.Idempotency{Key: "a"}, 3000, command.EncodePin(9, kv.MaxPinTTL)))
	}
	if r := once(); r.Err == nil || r.Err.Code != kv.CodeOverloaded {
		t.Fatalf("%+v", r)
	}
	at(3000, EncodeUnpin(m.Pins()[1].ID))
	if r := once(); r.Err != nil || r.Txn.Replayed {
		t.Fatalf("retried when there was space: %+v", r)
	}
	if r := at(3000, command.EncodePin(99, time.Hour)); r.Err == nil || r.Err.Code != kv.CodeInvalidArgument {
		t.Fatalf("a pin of the future: %+v", r)
	}
	if r := at(3000, EncodeCompact(99)); r.Err == nil || r.Err.Code != kv.CodeInvalidArgument {
		t.Fatalf("the future was compacted: %+v", r)
	}
	pins := m.Pins()
	m.restart()
	if !slices.Equal(m.Pins(), pins) || len(m.metadata.pins) != maxPins || m.metadata.pins[0].Expires != 3000+uint64(kv.MaxPinTTL/time.Millisecond) {
		t.Errorf("%d pins after a restart", len(m.metadata.pins))
	}
}
