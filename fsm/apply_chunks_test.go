package fsm

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/kv"
)

func TestTransactionsDecodeAlikeInParts(t *testing.T) {
	t.Parallel()
	tx := goldenTxn()
	tx.Once, tx.Else = kv.Idempotency{}, append(tx.Else, kv.Op{Kind: kv.OpIncr, Key: "n", By: math.MinInt64}, kv.Op{Kind: kv.OpIncr, Key: "n", By: math.MaxInt64})
	cmd, err := encodeTxn(tx, 0)
	if err != nil {
		t.Fatal(err)
	}
	for name, body := range map[string][]byte{"whole": cmd[1:], "truncated": cmd[1 : len(cmd)-1], "too long": append(slices.Clone(cmd[1:]), 0)} {
		whole, err := command.DecodeTxn(&codec.Decoder{Buf: body})
		if (err == nil) != (name == "whole") || err == nil && whole.Else[len(whole.Else)-2].By != math.MinInt64 {
			t.Fatalf("%s: %+v, %v", name, whole, err)
		}
		want := fmt.Sprint(whole, err)
		for size := 1; size <= len(body); size++ {
			parts := slices.Insert(slices.Collect(slices.Chunk(body, size)), 1, nil)
			if got := fmt.Sprint(command.DecodeTxn(&codec.Decoder{More: parts})); got != want {
				t.Fatalf("%s in parts of %d bytes: got %s, want %s", name, size, got, want)
			}
		}
	}
}

func TestChunksMayEndAnywhereInACommand(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	for cut := range 70 {
		value := fmt.Sprint("value ", cut)
		cmd, err := encodeTxn(kv.Txn{Then: []kv.Op{put("a key of some length", value)}, Once: kv.Idempotency{Key: value}}, 0)
		if err != nil {
			t.Fatal(err)
		}
		cmd = command.EncodePermitted(PermitAlways, cmd)
		for seq, part := range [][]byte{cmd[:cut], cmd[cut:]} {
			m.index++
			m.ApplyBatch([]Log{{Index: m.index, Term: 1, Data: m.Chunk(1, seq, seq == 1, part)}})
		}
		if it, _, err := m.Get("a key of some length", 0); err != nil || string(it.Value) != value {
			t.Fatalf("cut at %d: %q, %v", cut, it.Value, err)
		}
	}
}
