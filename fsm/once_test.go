package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/settkv/sett/kv"
)

// A retry that arrives while the stored result is promised may reach the log much later.
func TestDelayedRetryIsNotApplied(t *testing.T) {
	t.Parallel()
	const decided = 1_000_000
	for _, after := range []uint64{0, 11_000, onceWindow / 2, onceWindow} {
		for _, delay := range []uint64{0, onceWindow - 1000, onceWindow, onceWindow + 1, 2 * onceWindow} {
			m := newMachine(t)
			at := func(receivedAt, clock uint64) Result {
				cmd, err := EncodeTxn(kv.Txn{Then: []kv.Op{{Kind: kv.OpIncr, Key: "n", By: 1}}, Once: kv.Idempotency{Key: "k"}}, receivedAt)
				if err != nil {
					t.Fatal(err)
				}
				return m.ApplyBatch([]Log{m.entry(clock, cmd)})[0][0]
			}
			at(decided, decided)
			receivedAt := decided + after
			if r := at(receivedAt, receivedAt+delay); m.state.Rev != 2 || delay <= onceWindow && !r.Txn.Replayed {
				t.Errorf("a retry received %d ms after the first was decided and %d ms on its way: %+v", after, delay, r)
			}
		}
	}
}

// A few big results can't fill the table of stored results, so that nobody else could write.
func TestBigResultsLeaveSpaceForSmallOnes(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.limits.bytes = 1 << 20
	n := 0
	once := func(ops ...kv.Op) *kv.Error {
		n++
		cmd, err := EncodeTxn(kv.Txn{Then: ops, Once: kv.Idempotency{Key: fmt.Sprint(n)}}, 0)
		if err != nil {
			t.Fatal(err)
		}
		return m.ApplyBatch([]Log{m.entry(1_000_000, cmd)})[0][0].Err
	}
	if err := once(put("big", strings.Repeat("v", 100_000))); err != nil {
		t.Fatal(err)
	}
	again := put("big", strings.Repeat("v", 100_000))
	again.Previous = true
	many := slices.Repeat([]kv.Op{del("absent")}, 10_000)
	for i := range 40 {
		before := m.Info().Revision
		if err := once([][]kv.Op{{again}, many}[i%2]...); err != nil {
			if err.Code != kv.CodeOverloaded || m.Info().Revision != before {
				t.Fatalf("rejected at revision %d, before %d: %v", m.Info().Revision, before, err)
			}
		}
	}
	if err := once(put("k", "v")); err != nil {
		t.Errorf("after big results: %v", err)
	}
	if once(append(slices.Repeat([]kv.Op{{Kind: kv.OpGet, Key: "k"}}, 20), del("absent"))...) == nil {
		t.Error("twenty items count as a small result")
	}
}

// Many small stored results reject no big results: a bulk load works beside a busy client.
func TestSmallResultsLeaveSpaceForBigOnes(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.limits.bytes = 8 << 10
	for i := range 101 {
		ops := []kv.Op{put("k", "v")}
		if i == 100 {
			ops = slices.Repeat(ops, 100)
		}
		cmd, err := EncodeTxn(kv.Txn{Then: ops, Once: kv.Idempotency{Key: fmt.Sprint(i)}}, 0)
		if err != nil {
			t.Fatal(err)
		}
		if r := m.apply(cmd)[0]; r.Err != nil {
			t.Fatalf("write %d, of %d operations: %v", i, len(ops), r.Err)
		}
	}
}

// A full table of stored results rejects new commands and removes none early. Expired results free space.
func TestOnceIsBounded(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.limits = onceLimits{results: 3, bytes: 1 << 20}
	clock := uint64(1_000_000)
	once := func(key string, op kv.Op) Result {
		cmd, err := EncodeTxn(kv.Txn{Then: []kv.Op{op}, Once: kv.Idempotency{Key: key}}, clock)
		if err != nil {
			t.Fatal(err)
		}
		return m.ApplyBatch([]Log{m.entry(clock, cmd)})[0][0]
	}
	for i := range 3 {
		if r := once(fmt.Sprint(i), put("k", "v")); r.Err != nil {
			t.Fatal(r.Err)
		}
	}
	for _, op := range []kv.Op{put("k", "v"), del("absent")} {
		if r := once("4", op); r.Err == nil || r.Err.Code != kv.CodeOverloaded || r.Err.RetryAfter == 0 || m.Info().Revision != 4 {
			t.Fatalf("a full table: %+v", r)
		}
	}
	for i := range 3 {
		if r := once(fmt.Sprint(i), put("k", "v")); r.Err != nil || !r.Txn.Replayed || r.Txn.Revision != kv.Revision(i+2) {
			t.Fatalf("forgotten early: %+v", r)
		}
	}
	clock += onceKeep
	if r := once("0", put("k", "v")); r.Err != nil || r.Txn.Replayed || r.Txn.Revision != 5 {
		t.Fatalf("past its time: %+v", r)
	}
	if m.state.Results > 2 {
		t.Errorf("%d stored results are kept", m.state.Results)
	}
	// The result of a command that changes nothing is stored too.
	if r := once("none", del("absent")); r.Err != nil || r.Txn.Replayed {
		t.Fatalf("%+v", r)
	}
	m.restart()
	if r := once("none", del("absent")); r.Err != nil || !r.Txn.Replayed {
		t.Fatalf("%+v", r)
	}
	// Without new stored results, the expiry command removes the expired ones.
	next, ok, err := m.NextExpiry()
	if err != nil || !ok || next <= clock {
		t.Fatalf("%d at %d, %v: %v", next, clock, ok, err)
	}
	m.ApplyBatch([]Log{m.entry(next+1, EncodeExpire(10))})
	if _, ok, err := m.NextExpiry(); ok || err != nil || m.state.Results != 0 || m.state.ResultBytes != 0 {
		t.Fatalf("%d stored results of %d bytes are left: %v", m.state.Results, m.state.ResultBytes, err)
	}
	clock = next + 1
	// A command that took too long to reach the log is rejected.
	cmd, err := EncodeTxn(kv.Txn{Then: []kv.Op{put("k", "v")}, Once: kv.Idempotency{Key: "late"}}, clock-onceWindow-1)
	if err != nil {
		t.Fatal(err)
	}
	if r := m.ApplyBatch([]Log{m.entry(clock, cmd)})[0][0]; r.Err == nil || r.Err.Code != kv.CodeTimeout || r.Err.Outcome != kv.OutcomeNotApplied {
		t.Fatalf("a late one: %+v", r)
	}
}
