package fsm

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
)

func mustCost(t *testing.T, m *machine, tx kv.Txn, enough int64) Cost {
	t.Helper()
	c, err := m.Cost(tx, enough)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// liveHeap returns the size of the reachable objects in bytes.
func liveHeap() int64 {
	var s runtime.MemStats
	runtime.GC()
	runtime.GC() // empties the pools
	runtime.ReadMemStats(&s)
	return int64(s.HeapAlloc)
}

// heldByApply evaluates tx without writing anything. It returns the memory that the evaluation holds beside the command.
func heldByApply(t *testing.T, m *machine, tx kv.Txn) (held, commandBytes int64) {
	t.Helper()
	cmd, err := encodeTxn(tx, 0)
	if err != nil {
		t.Fatal(err)
	}
	im, err := m.read()
	if err != nil {
		t.Fatal(err)
	}
	defer im.Close()
	before := liveHeap()
	decoded, err := command.DecodeTxn(&codec.Decoder{Buf: cmd[1:]})
	if err != nil {
		t.Fatal(err)
	}
	run, counters := beginTxn(&m.state, newView(im), &decoded, &kv.ClusterSettings{}), mvcc.Directories{Set: m.state.Set}
	run.wanted = true
	res, err := run.run(&decoded)
	for i := 0; err == nil && i < len(run.slots); i++ {
		err = counters.Count(im.Reader, nil, run.slots[i].key, run.slots[i].cur, run.slots[i].next)
	}
	if err != nil {
		t.Fatal(err)
	}
	held = liveHeap() - before
	for _, p := range []any{&tx, &cmd, &decoded, run, &counters, &res} {
		runtime.KeepAlive(p)
	}
	return held, int64(len(cmd))
}

func TestCostBoundsTheMemoryOfApply(t *testing.T) {
	long.Test(t)
	each := func(op kv.Op) (ops []kv.Op) {
		for i := range 3000 {
			op.Key = fmt.Sprintf("%04d/a/b/%0100d", i, i)
			ops = append(ops, op)
		}
		return ops
	}
	m := newMachine(t)
	m.mustTxn(each(kv.Op{Kind: kv.OpPut, Value: make([]byte, 400), TTL: time.Hour})...)
	for name, ops := range map[string][]kv.Op{
		"puts":         each(kv.Op{Kind: kv.OpPut, Value: make([]byte, 600)}),
		"appends":      each(kv.Op{Kind: kv.OpAppend, Value: make([]byte, 200)}),
		"touches":      each(kv.Op{Kind: kv.OpTouch, TTL: time.Minute}),
		"deletes":      each(kv.Op{Kind: kv.OpDelete, Previous: true}),
		"gets":         append(each(kv.Op{Kind: kv.OpGet}), del("a")),
		"range":        {{Kind: kv.OpRange, Limit: kv.MaxRangeLimit}, del("a")},
		"range delete": {{Kind: kv.OpDeleteRange}},
	} {
		tx := kv.Txn{Then: ops}
		held, command := heldByApply(t, m, tx)
		c := mustCost(t, m, tx, 0)
		t.Logf("%s: %d bytes held, %d estimated", name, held+command, c.MemoryBytes)
		if c.MemoryBytes < held+command || c.MemoryBytes > 4*(held+command) {
			t.Errorf("%s: the estimate is wrong", name)
		}
	}
}

func TestApplyDoesNotCopyLongKeys(t *testing.T) {
	long.Test(t)
	var tx kv.Txn
	for i := range 1000 {
		tx.Then = append(tx.Then, put(fmt.Sprintf("%04000d", i), "v"))
	}
	if held, command := heldByApply(t, newMachine(t), tx); held > command/2 {
		t.Errorf("Apply holds %d bytes beside a command of %d", held, command)
	}
}
