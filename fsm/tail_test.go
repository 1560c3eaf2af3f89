package fsm

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/kv"
)

func TestTailOfADeleteWritesTheSameAsSlots(t *testing.T) {
	t.Parallel()
	const keys = 2*stepKeys + 300
	key := func(i int) string { return fmt.Sprintf("d/%02d/%d/k%04d", i/700, i%700/100, i) }
	load := make([]kv.Op, keys)
	for i := range load {
		switch load[i] = put(key(i), "v"); i % 50 {
		case 0:
			load[i].TTL = time.Hour
		case 1:
			load[i].Lease = 7
		case 2:
			load[i].Value = []byte(strings.Repeat("v", mvcc.InlineBytes+1))
		}
	}
	// The limit ends the delete within a directory.
	remove := kv.Op{Kind: kv.OpDeleteRange, Range: kv.PrefixRange("d/"), Limit: keys - 150}
	// These change counters on both sides of the range, and give keys slots, in the batch of the delete.
	others := mustTxnCommand(t, put("a/k", "v"), put("z/k", "v"), del(key(stepKeys+50)), put(key(stepKeys+60)+"new", "v"),
		put(key(stepKeys+100), "changed"), kv.Op{Kind: kv.OpGet, Key: key(stepKeys + 200)}, put(key(keys-1), "stays"))
	after := func(ops ...kv.Op) *machine {
		m := newMachine(t)
		m.apply(EncodeLevel(Level), grantOf(7, time.Hour))
		m.mustTxn(load...)
		if r := m.apply(others, mustTxnCommand(t, ops...))[1]; r.Err != nil || r.Txn.Ops[0].Deleted != keys-150 {
			t.Fatalf("%+v", r)
		}
		return m
	}
	m := after(remove)
	m.checkDigest()
	if m.dump() != after(remove, del("absent")).dump() {
		t.Error("the store differs from that after a delete without a tail")
	}
}
