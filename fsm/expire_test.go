package fsm

import (
	"fmt"
	"testing"
	"time"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/kv"
)

func TestExpiry(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	const t0 = 1_000_000
	cmd := func(op kv.Op) []byte {
		b, err := encodeTxn(kv.Txn{Then: []kv.Op{op}}, 0)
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

// The leader names the keys before the command is applied, and clients may write them in between.
func TestExpiryOfNamedKeysSparesThoseThatAreNotDue(t *testing.T) {
	t.Parallel()
	m := atMorning(t)
	keys := []string{"due", "due", "renewed", "kept", "deleted"}
	ending := func(key string) kv.Op { return kv.Op{Kind: kv.OpPut, Key: key, TTL: time.Second} }
	m.mustTxn(ending("due"), ending("renewed"), ending("kept"), ending("deleted"), ending("other"))
	writes := mustTxnCommand(t, ending("renewed"), put("kept", ""), del("deleted"))
	cmd := command.EncodeExpireKeys(keys)
	rs := m.ApplyBatch([]Log{m.entry(aMorning+1001, writes, cmd), m.entry(aMorning+2001, cmd)})
	if first, second := rs[0][1].Txn.Ops[0].Deleted, rs[1][0].Txn.Ops[0].Deleted; first != 1 || second != 0 {
		t.Errorf("%d and %d keys were deleted, want 1 and 0", first, second)
	}
	m.restart()
	m.checkDigest()
	if n := m.Info().Keys; n != 3 {
		t.Errorf("%d keys are left, want 3", n)
	}
	checkGolden(t, "expirekeys.golden", fmt.Appendf(nil, "%s\n%x\n", command.Describe(cmd), cmd))
}

// Stamps are whole milliseconds. A key that is written at the end of one millisecond and expires at the beginning of
// another must have lived for its whole ttl.
func TestExpiryIsNeverEarly(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	at := func(stamp uint64, cmd []byte) Result { return m.ApplyBatch([]Log{m.entry(stamp, cmd)})[0][0] }
	cmd, err := encodeTxn(kv.Txn{Then: []kv.Op{
		{Kind: kv.OpPut, Key: "k", Value: []byte("v"), TTL: 100 * time.Millisecond},
	}}, 0)
	if err != nil {
		t.Fatal(err)
	}
	at(1000, cmd)
	pin := at(1000, command.EncodePin(1, 100*time.Millisecond)).Pin
	for _, s := range []struct {
		stamp   uint64
		deleted uint64
		held    bool
	}{{1099, 0, true}, {1100, 0, true}, {1101, 1, false}} {
		if r := at(s.stamp, EncodeExpire(10)); r.Txn.Ops[0].Deleted != s.deleted {
			t.Errorf("at %d: %d have ended, want %d", s.stamp, r.Txn.Ops[0].Deleted, s.deleted)
		}
		if c := at(s.stamp, EncodeCompact(1)).Compaction; s.held && len(m.metadata.pins) != 1 || !s.held && len(m.metadata.pins) != 0 {
			t.Errorf("at %d: pin %s, held %v: %+v", s.stamp, pin.ID, !s.held, c)
		}
	}
}

// A node that has just received an old entry must not take its stamp for the time. As the leader, it never stamps an earlier one.
func TestClusterTimeComesFromTheLeader(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.ApplyBatch([]Log{m.entry(4_000_000, mustTxnCommand(t, put("a", "1")))})
	if now, ok := m.ClusterTime(); ok {
		t.Errorf("an entry in the log says that it is %v", now)
	}
	m.ObserveLeaderTime(5000, time.Now())
	if now, ok := m.ClusterTime(); !ok || now.Before(codec.TimeOf(5000)) || !now.Before(codec.TimeOf(4_000_000)) {
		t.Errorf("%v, %v", now, ok)
	}
	m.Lead()
	if s := m.Stamp(); s < 4_000_000 {
		t.Errorf("a leader begins at %d", s)
	}
	m.Follow()
	if s := m.Stamp(); s != 0 {
		t.Errorf("a follower stamps %d", s)
	}
}
