package fsm

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/crash"
	"github.com/settkv/sett/test/long"
)

// limit is a command of the largest size that the highest cluster settings permit.
type limit struct {
	name    string
	costly  bool
	prepare func(*machine) (cmd []byte)
	keys    uint64 // after the command
}

const (
	longestKey = kv.MaxKeyBytesBound
	mostKeys   = kv.MaxRevisionKeysBound
	mostHeld   = mostKeys / command.HeldShare
	mostBytes  = command.MaxWrittenBytes * mostHeld / command.MaxVisitedKeys
)

var (
	expiringPut = kv.Op{Kind: kv.OpPut, Value: []byte("v"), TTL: time.Hour}
	deleteAll   = kv.Op{Kind: kv.OpDeleteRange, Range: kv.PrefixRange("k")}
)

var limits = []limit{
	{"key and value", false, func(m *machine) []byte {
		return m.encode(put(sizedKey(0, longestKey), strings.Repeat("v", kv.MaxValueBytesBound)))
	}, 1},
	{"restored key and value", false, func(m *machine) []byte {
		m.mustApply(EncodeRestoreBegin(1, 0))
		load, item := NewRestoreLoad(1, 0, 0), kv.Item{Key: sizedKey(0, longestKey), Version: 1}
		item.Value = make([]byte, kv.MaxValueBytesBound)
		check.Must(m.t, load.Add(&kv.BackupEntry{Item: item}))
		return load.Command()
	}, 0},
	{"batch of a load", false, func(m *machine) []byte { return m.encode(onKeys(expiringPut, 0, 5000, 209)...) }, 5000},
	{"policy", false, func(*machine) []byte { return EncodeAccess(kv.AccessChange{SetPolicy: biggestPolicy()}) }, 0},
	{"token", false, func(m *machine) []byte {
		var names []string
		for i := range 128 { // JSON has six bytes for each "<"
			names = append(names, fmt.Sprintf("%s%03d", strings.Repeat("<", 508), i))
			m.mustApply(EncodeAccess(kv.AccessChange{SetPolicy: &kv.Policy{Name: names[i]}}))
		}
		token := kv.Token{Name: "t", Hash: kv.HashToken("t"), Policy: names[0], MorePolicies: strings.Join(names[1:], "\n")}
		return EncodeAccess(kv.AccessChange{SetToken: &token})
	}, 0},
	{"expiry", true, func(m *machine) []byte {
		m.fillWith(expiringPut, MaxExpire, longestKey)
		m.mustApply(EncodeLead(codec.TimeOf(1 << 40)))
		return EncodeExpire(MaxExpire)
	}, 0},
	{"transaction", true, func(m *machine) []byte {
		return m.encode(onKeys(expiringPut, 0, kv.MaxTouchedKeys, command.MaxBytes/kv.MaxTouchedKeys-12)...)
	}, kv.MaxTouchedKeys},
	{"stored result", true, func(m *machine) []byte {
		m.fillWith(kv.Op{Kind: kv.OpPut, Value: make([]byte, kv.MaxValueBytesBound)}, 2, longestKey)
		ops := []kv.Op{{Kind: kv.OpDeleteRange, Previous: true}}
		cmd, err := encodeTxn(kv.Txn{Then: ops, Once: kv.Idempotency{Key: strings.Repeat("i", kv.MaxOnceKeyBytes)}}, 0)
		check.Must(m.t, err)
		return cmd
	}, 0},
	{"undo", true, func(m *machine) []byte {
		m.fillWith(expiringPut, kv.MaxUndoKeys, 502) // an undo has 32 MiB in a revision, and each key twice
		plan, err := m.PlanUndo(onlyRevision(m.mustTxn(deleteAll).Revision), PermitAlways, anyKey)
		check.Must(m.t, err)
		var ops []kv.Op
		check.Must(m.t, plan.Each(m.t.Context(), func(s *mvcc.UndoStep) error {
			op, err := s.Op(false)
			ops = append(ops, op)
			return err
		}))
		return m.encode(ops...)
	}, kv.MaxUndoKeys},
	{"delete of the longest keys", true, func(m *machine) []byte {
		m.fillWith(expiringPut, mostBytes/longestKey, longestKey)
		return m.encode(deleteAll)
	}, 0},
	{"delete of the most keys", true, func(m *machine) []byte {
		m.fillWith(expiringPut, mostKeys, mostBytes/mostKeys)
		return m.encode(deleteAll)
	}, 0},
	{"changed keys", true, func(m *machine) []byte {
		m.fillWith(expiringPut, mostHeld-1, mostBytes/mostHeld)
		return m.encode(deleteAll, put("other", "v"))
	}, 1},
	{"lease", true, func(m *machine) []byte {
		m.mustApply(command.EncodeGrant(1, 0, time.Hour, ""))
		m.fillWith(kv.Op{Kind: kv.OpPut, Lease: 1}, mostHeld, mostBytes/mostHeld)
		return EncodeRevoke(1)
	}, 0},
}

// TestKillAtEachLimit kills a machine before the last transaction of each command. The start must find the state
// before the command, and then reach the same state as without the kill. SETT_LIMITS=1 adds the costly rows.
func TestKillAtEachLimit(t *testing.T) {
	long.Test(t)
	for _, l := range limits {
		for _, synced := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s,sync=%t", l.name, synced), func(t *testing.T) {
				if l.costly && os.Getenv("SETT_LIMITS") == "" {
					t.Skip("the costly rows take an hour; set SETT_LIMITS=1 to run them")
				}
				killAtLimit(t, l, synced)
			})
		}
	}
}

func killAtLimit(t *testing.T, l limit, synced bool) {
	m, killed := newMachine(t), filepath.Join(t.TempDir(), "killed")
	due := false
	m.configure = func(c *engine.Config) {
		c.SyncWrites = synced
		setHook(c, "completing", func() {
			if due {
				due = false
				check.Must(t, m.store.Engine().Sync()) // the rollback gets all parts
				check.Must(t, crash.Copy(m.dir, killed))
			}
		})
	}
	m.restart()
	m.mustApply(EncodeLevel(Level))
	m.mustApply(EncodeInit("c", "sett", kv.ClusterSettings{MaxKeyBytes: longestKey, MaxRevisionKeys: mostKeys}))
	cmd := l.prepare(m)
	if _, err := command.Check(cmd); err != nil && cmd[0] != command.KindExpire { // only the leader proposes an expiry
		t.Fatal(err)
	}
	m.snapshot()
	m.log = nil
	state := func() string { return fmt.Sprintf("%+v %+v %x", m.Info(), m.Digest(), m.metadata.access.sums) }
	before, written := state(), m.store.Engine().Stats().CommittedBytes
	due = true
	m.mustApply(cmd)
	after := state()
	t.Logf("a command of %d bytes has committed %d", len(cmd), m.store.Engine().Stats().CommittedBytes-written)
	check.Must(t, m.store.Close())
	check.Must(t, os.RemoveAll(m.dir))

	m.dir = killed
	m.open()
	if got := state(); got != before {
		t.Fatalf("after the kill:\n%s, want\n%s", got, before)
	}
	check.Must(t, m.Scrub(t.Context()))
	m.redeliver()
	m.restart()
	if got := state(); got != after || m.Info().Keys != l.keys {
		t.Fatalf("after the replay:\n%s, want %d keys and\n%s", got, l.keys, after)
	}
	check.Must(t, m.Scrub(t.Context()))
}

func sizedKey(i, size int) string { return fmt.Sprintf("k%0*d", size-1, i) }

// onKeys repeats op for the keys with the numbers in [from, to).
func onKeys(op kv.Op, from, to, keyBytes int) (ops []kv.Op) {
	for i := from; i < to; i++ {
		op.Key = sizedKey(i, keyBytes)
		ops = append(ops, op)
	}
	return ops
}

// fillWith applies op to so many keys, in small transactions.
func (m *machine) fillWith(op kv.Op, keys, keyBytes int) {
	step := max(1, 128<<10/(keyBytes+len(op.Value)))
	for from := 0; from < keys; from += step {
		m.mustTxn(onKeys(op, from, min(from+step, keys), keyBytes)...)
	}
}

func (m *machine) encode(ops ...kv.Op) []byte {
	m.t.Helper()
	cmd, err := encodeTxn(kv.Txn{Then: ops}, 0)
	check.Must(m.t, err)
	return cmd
}

func (m *machine) mustApply(cmd []byte) {
	m.t.Helper()
	if err := m.apply(cmd)[0].Err; err != nil {
		m.t.Fatal(err)
	}
}
