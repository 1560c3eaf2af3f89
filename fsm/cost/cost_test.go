package cost_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/testfsm"
)

var put = testfsm.Put

// costDice draws transactions on a fixed set of keys.
type costDice struct {
	*rand.Rand
	keys []string
}

func newCostDice(seed uint64) costDice {
	d := costDice{Rand: rand.New(rand.NewPCG(seed, 0))}
	for i := range 200 {
		name := fmt.Sprintf([]string{"%03d", "%03d/a/b/c", "dir/%03d/", "dir/sub/%03d"}[d.IntN(4)], i)
		d.keys = append(d.keys, name+strings.Repeat([]string{"k", "\x00"}[d.IntN(2)], d.size(0, 0, 100, 4000)))
	}
	return d
}

// size returns a number up to one of the bounds.
func (d costDice) size(bounds ...int) int { return d.IntN(bounds[d.IntN(len(bounds))] + 1) }

func (d costDice) key() string { return d.keys[d.IntN(len(d.keys))] }

// ops returns operations of a few kinds, so that the estimate of one kind can't make up for that of another.
func (d costDice) ops() (ops []kv.Op) {
	kinds := []kv.OpKind{kv.OpKind(1 + d.IntN(8)), kv.OpKind(1 + d.IntN(8))}
	for range 1 + d.size(2, 40) {
		op := kv.Op{Kind: kinds[d.IntN(len(kinds))]}
		switch op.Kind {
		case kv.OpRange, kv.OpDeleteRange:
			op.Range, op.Limit = kv.Range{Start: []string{"", d.key()}[d.IntN(2)]}, d.size(3, 20)
			if op.Kind == kv.OpRange {
				op.Limit, op.Reverse, op.KeysOnly = op.Limit+1, d.IntN(2) == 0, d.IntN(2) == 0
			}
		case kv.OpIncr:
			op.Key = "number" + d.key()
			if d.IntN(2) == 0 {
				op.Counter = &kv.Counter{Min: new(int64(-1 << 63)), Max: new(int64(1 << 62)), TTL: time.Hour}
			}
		case kv.OpTouch:
			op.Key, op.TTL = d.key(), time.Duration(1+d.IntN(1000))*time.Hour
		case kv.OpPut:
			op = d.put(d.key())
		case kv.OpAppend:
			op.Key, op.Value = d.key(), make([]byte, d.size(10, 1000))
		default:
			op.Key, op.Previous = d.key(), d.IntN(8) == 0
		}
		ops = append(ops, op)
	}
	return ops
}

func (d costDice) put(key string) kv.Op {
	return kv.Op{
		Kind: kv.OpPut, Key: key, Value: make([]byte, d.size(10, mvcc.InlineBytes, mvcc.InlineBytes, 2000, 2*mvcc.PieceBytes)),
		ContentType: strings.Repeat("t", d.size(0, command.MaxContentTypeBytes)), TTL: time.Duration(d.size(0, 1000)) * time.Hour,
	}
}

// TestCostBoundsWhatTransactionsWrite compares the cost with the command and the growth of the write-ahead log.
func TestCostBoundsWhatTransactionsWrite(t *testing.T) {
	long.Test(t)
	seed := long.Seed(t)
	t.Logf("seed %d", seed)
	d, m := newCostDice(seed), testfsm.New(t)
	var estimated, written int64
	for i := range 120 {
		var refill []kv.Op
		for _, key := range d.keys {
			if _, _, err := m.Get(key, 0, nil); err != nil {
				refill = append(refill, d.put(key))
			}
		}
		tx := kv.Txn{If: []kv.Cond{{Key: d.key(), Target: kv.CondExists, Op: kv.CmpEqual, Number: d.Uint64N(2)}}, Then: d.ops(), Else: d.ops()}
		switch {
		case len(refill) > 50:
			tx = kv.Txn{Then: refill}
		case i%2 == 0:
			tx.If, tx.Else = nil, nil
		}
		if tx.ReadOnly() {
			continue
		}
		tx.Once.Key = fmt.Sprint(i)
		exact, rough := mustCost(t, m, tx, 0), mustCost(t, m, tx, math.MaxInt64)
		cmd, err := command.EncodeTxn(tx, 0, request.Author{})
		if err != nil {
			t.Fatal(err)
		}
		m.Snapshot() // stores the checkpoint of the digest, which a thousand changes share
		_, before := m.Store.Engine().Sizes()
		res := m.Apply(cmd)[0]
		_, after := m.Store.Engine().Sizes()
		wrote := int64(after-before) + int64(len(cmd))
		if worst := fsm.MaxCost(tx); min(exact.DiskBytes, rough.DiskBytes, worst.DiskBytes) < wrote {
			t.Fatalf("transaction %d wrote %d bytes; its cost is %+v, roughly %+v, at worst %+v", i, wrote, exact, rough, worst)
		}
		if res.Err == nil && tx.If == nil {
			estimated, written = estimated+exact.DiskBytes, written+wrote
		}
	}
	t.Logf("estimated %d bytes, wrote %d", estimated, written)
	if estimated > 4*written {
		t.Error("the estimates are too high")
	}
}

func TestCostOfExpiryCountsLongKeys(t *testing.T) {
	t.Parallel()
	m := testfsm.New(t)
	var ops []kv.Op
	for i := range 100 {
		ops = append(ops, kv.Op{Kind: kv.OpPut, Key: fmt.Sprint(i, strings.Repeat("k", 4000)), TTL: time.Second})
	}
	m.Write(ops...)
	const later = 5000
	cmd, tx, err := m.Expiring(later, 80, nil)
	if err != nil {
		t.Fatal(err)
	}
	c := mustCost(t, m, tx, 0)
	_, before := m.Store.Engine().Sizes()
	if r := m.MustApply(later, cmd)[0]; r.Txn.Ops[0].Deleted != 80 {
		t.Fatalf("%+v", r)
	}
	_, after := m.Store.Engine().Sizes()
	if wrote := int64(after - before); c.DiskBytes < wrote || c.DiskBytes > 2*wrote {
		t.Errorf("the expiry wrote %d bytes; its cost is %+v", wrote, c)
	}
}

func TestCostOfALimitedRangeSkipsDeletedKeys(t *testing.T) {
	t.Parallel()
	m := testfsm.New(t)
	const long = 4000
	m.Write(put("a", "v"), put("b"+strings.Repeat("k", long), "v"))
	first := kv.Op{Kind: kv.OpDeleteRange, Limit: 1}
	if c := mustCost(t, m, kv.Txn{Then: []kv.Op{first, first}}, 0); c.DiskBytes < 3*long {
		t.Errorf("the cost %+v lacks the second key", c)
	}
}

func mustCost(t *testing.T, m *testfsm.Machine, tx kv.Txn, enough int64) fsm.Cost {
	t.Helper()
	c, err := m.Cost(tx, enough)
	if err != nil {
		t.Fatal(err)
	}
	return c
}
