package fsm

import (
	"fmt"
	"strings"
	"testing"
	"time"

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
			load[i].Value = []byte(strings.Repeat("v", inlineBytes+1))
		}
	}
	// The limit ends the delete within a directory.
	remove := kv.Op{Kind: kv.OpDeleteRange, Range: kv.PrefixRange("d/"), Limit: keys - 150}
	deleteAfter := func(read string) *machine {
		m := newMachine(t)
		m.apply(EncodeLevel(Level), grantOf(7, time.Hour))
		m.mustTxn(load...)
		// These change counters on both sides of the range, and give a key a slot, in the batch of the delete.
		others := mustTxnCommand(t, put("a/k", "v"), put("z/k", "v"), kv.Op{Kind: kv.OpGet, Key: read})
		if r := m.apply(others, mustTxnCommand(t, remove))[1]; r.Err != nil || r.Txn.Ops[0].Deleted != keys-150 {
			t.Fatalf("%+v", r)
		}
		return m
	}
	want := deleteAfter(key(keys - 1)).dump()
	for _, read := range []string{"a/k", key(stepKeys + 100)} {
		m := deleteAfter(read)
		if got := m.dump(); got != want {
			t.Errorf("with a slot for %s, the store differs from that of a delete without a tail", read)
		}
		m.checkDigest()
	}
}
