package fsm

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/kv"
)

func TestIntegersAreGolden(t *testing.T) {
	m := newMachine(t)
	m.apply(EncodeInit("c", "sett", kv.ClusterSettings{}), EncodeLevel(Level))
	m.mustTxn(put("stock", "9"), put("text", "9\n"))
	incr := func(key string, by int64, c kv.Counter) kv.Txn {
		return kv.Txn{Then: []kv.Op{{Kind: kv.OpIncr, Key: key, By: by, Counter: &c}}}
	}
	atLeast := func(key string, n int64) kv.Txn {
		return kv.Txn{If: []kv.Cond{kv.CompareInteger(key, kv.CmpGreaterEqual, n)}, Then: []kv.Op{del("absent")}}
	}
	stock := kv.Counter{Min: new(int64(0))}
	minute := kv.Counter{Min: new(int64(math.MinInt64)), Max: new(int64(1)), TTL: time.Minute}
	century := kv.Counter{Max: new(int64(1)), TTL: kv.MaxTTL}
	steps := []struct {
		txn       kv.Txn
		succeeded bool
	}{
		{atLeast("stock", 10), false}, {atLeast("stock", -10), true},
		{atLeast("absent", 0), true}, {atLeast("text", 0), false},
		{incr("stock", -10, stock), false}, {incr("stock", -9, stock), true},
		{incr("minute", 1, minute), true}, {incr("minute", 1, minute), false},
		{incr("century", 1, century), true}, {incr("century", 1, century), false},
	}
	var cmds [][]byte
	for _, s := range steps {
		cmds = append(cmds, mustEncode(t, s.txn))
	}
	var out []byte
	for i, r := range m.apply(cmds...) {
		name := command.Describe(cmds[i])
		back, err := command.DecodeResult(command.EncodeResult(&r))
		if err != nil || back.Txn.Succeeded != steps[i].succeeded {
			t.Errorf("%s has the result %+v: %v", name, back, err)
		}
		out = fmt.Appendf(out, "%s\n%x\n%q\n", name, cmds[i], command.EncodeResult(&r))
	}
	checkGolden(t, "integers.golden", out)
}
