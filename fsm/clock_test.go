package fsm

import (
	"fmt"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
)

func TestExpiry(t *testing.T) {
	m := newMachine(t)
	const t0 = 1_000_000
	cmd := func(op kv.Op) []byte {
		b, err := EncodeTxn(kv.Txn{Then: []kv.Op{op}}, 0)
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	at := func(stamp uint64, cmds ...[]byte) []Result { return m.ApplyBatch([]Log{m.entry(stamp, cmds...)})[0] }
	for i := range 1500 {
		at(t0, cmd(kv.Op{Kind: kv.OpPut, Key: fmt.Sprintf("k%04d", i), Value: []byte("v"), TTL: time.Second}))
	}
	at(t0, cmd(kv.Op{Kind: kv.OpPut, Key: "later", Value: []byte("v"), TTL: 2 * time.Second}))
	if ms, ok, err := m.NextExpiry(); err != nil || !ok || ms != t0+1000 {
		t.Fatalf("%d %v %v", ms, ok, err)
	}
	if r := at(t0+1000, EncodeExpire(MaxExpire))[0]; r.Txn.Ops[0].Deleted != 0 || r.Txn.Revision != 1502 {
		t.Fatalf("perhaps a part of a millisecond early: %+v", r)
	}
	if r := at(t0+1001, EncodeExpire(MaxExpire))[0]; r.Txn.Ops[0].Deleted != 1000 || r.Txn.Revision != 1503 {
		t.Fatalf("%+v", r)
	}
	// One batch contains a put that clears an expiry and one that sets another.
	rs := at(t0+1001, cmd(put("k1499", "kept")), EncodeExpire(MaxExpire))
	if rs[1].Txn.Ops[0].Deleted != 499 {
		t.Fatalf("%+v", rs)
	}
	if m.Info().Keys != 2 {
		t.Fatalf("%d keys are left", m.Info().Keys)
	}
	m.checkDigest()
	m.restart()
	m.checkDigest()
	if clock := m.Info().Clock.UnixMilli(); clock != t0+1001 {
		t.Fatalf("the clock is at %d after a restart", clock)
	}
	// An old stamp never moves the clock back.
	at(5, EncodeExpire(MaxExpire))
	if clock := m.Info().Clock.UnixMilli(); clock != t0+1001 {
		t.Fatalf("the clock went back to %d", clock)
	}
}

// Stamps are whole milliseconds. A key that is written at the end of one millisecond and expires at the beginning of
// another must have lived for its whole ttl.
func TestExpiryIsNeverEarly(t *testing.T) {
	m := newMachine(t)
	at := func(stamp uint64, cmd []byte) Result { return m.ApplyBatch([]Log{m.entry(stamp, cmd)})[0][0] }
	cmd, err := EncodeTxn(kv.Txn{Then: []kv.Op{{Kind: kv.OpPut, Key: "k", Value: []byte("v"), TTL: 100 * time.Millisecond}}}, 0)
	if err != nil {
		t.Fatal(err)
	}
	at(1000, cmd)
	pin := at(1000, EncodePin(1, 100*time.Millisecond)).Pin
	for _, s := range []struct {
		stamp   uint64
		deleted uint64
		held    bool
	}{{1099, 0, true}, {1100, 0, true}, {1101, 1, false}} {
		if r := at(s.stamp, EncodeExpire(10)); r.Txn.Ops[0].Deleted != s.deleted {
			t.Errorf("at %d: %d have ended, want %d", s.stamp, r.Txn.Ops[0].Deleted, s.deleted)
		}
		if c := at(s.stamp, EncodeCompact(1)).Compaction; s.held && len(m.small.pins) != 1 || !s.held && len(m.small.pins) != 0 {
			t.Errorf("at %d: pin %s, held %v: %+v", s.stamp, pin.ID, !s.held, c)
		}
	}
}

// A node that has just received an old entry must not take its stamp for the time. The clock advances from what the leader
// says, and follows it if it runs slower.
func TestElapsed(t *testing.T) {
	m := newMachine(t)
	m.ApplyBatch([]Log{m.entry(4000, mustTxnCommand(t, put("a", "1")))})
	m.Hear(0, time.Now())
	if now, ok := m.Elapsed(); ok {
		t.Errorf("an entry in the log says that it is %v", now)
	}
	m.Hear(5000, time.Now())
	if now, ok := m.Elapsed(); !ok || now.Before(timeOf(5000)) {
		t.Errorf("%v, %v", now, ok)
	}
	m.Hear(4500, time.Now().Add(-time.Second)) // a late answer
	if now, _ := m.Elapsed(); now.Before(timeOf(5000)) {
		t.Errorf("the clock went back to %v", now)
	}
	// For 100 s this node's clock has run faster than the leader's.
	m.clock.heard.Store(&clockAnchor{clock: 5000, at: time.Now().Add(-100 * time.Second)})
	m.Hear(104_950, time.Now())
	if now, _ := m.Elapsed(); now.Before(timeOf(104_950)) || !now.Before(timeOf(105_000)) {
		t.Errorf("the leader said 104950, and it is %d", millis(now))
	}
	m.Lead()
	if s := m.Stamp(); s < 104_950 || s > 104_950+uint64(time.Minute/time.Millisecond) {
		t.Errorf("a leader begins at %d", s)
	}
	m.Follow()
	if now, ok := m.Elapsed(); m.Stamp() != 0 || !ok || now.Before(timeOf(104_950)) {
		t.Errorf("after its leadership: %v, %v", now, ok)
	}
}

// TestClockFollowsTheLeader: a leader that has just started may go by a clock behind that of its predecessor. If a follower
// kept the old time and led next, the keys written since would end early.
func TestClockFollowsTheLeader(t *testing.T) {
	m := newMachine(t)
	m.Hear(10_000, time.Now())
	asked := time.Now()
	m.Hear(9_500, asked)
	now, _ := m.Elapsed()
	if most := 9_501 + uint64(time.Since(asked)/time.Millisecond); millis(now) > most {
		t.Errorf("the leader's clock is at %d at most, and it is %d", most, millis(now))
	}
}
