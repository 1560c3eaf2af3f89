package fsm

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
)

// contendedCommand returns a random command for a few hundred keys, whose result depends on the commands before it.
func contendedCommand(t *testing.T, rng *rand.Rand) []byte {
	t.Helper()
	key := fmt.Sprintf("d%d/%d", rng.IntN(3), rng.IntN(100))
	value := bytes.Repeat([]byte{byte(rng.IntN(256))}, []int{10, 300, mvcc.InlineBytes + 1, mvcc.PieceBytes + 1}[rng.IntN(40)/13])
	op := kv.Op{Kind: kv.OpPut, Key: key, Value: value, Previous: rng.IntN(2) == 0}
	tx := kv.Txn{Then: []kv.Op{op}}
	switch n := rng.IntN(400); {
	case n == 0:
		tx.Then = []kv.Op{{Kind: kv.OpDeleteRange, Range: kv.Range{Start: "d", End: key}}}
	case n < 30:
		tx.Then = []kv.Op{del(key)}
	case n < 60:
		tx.Then[0].Kind = kv.OpAppend
	case n < 90:
		tx.Then = append(tx.Then, kv.Op{Kind: kv.OpPut, Key: key, Value: append(value, 1)}) // two values, each with its own hash
	case n < 150:
		tx.If, tx.Else = []kv.Cond{{Key: key, Target: kv.CondVersion, Op: kv.CmpLess, Number: 3}}, []kv.Op{{Kind: kv.OpGet, Key: key}}
	}
	cmd, err := encodeTxn(tx, 0)
	if err != nil {
		t.Fatal(err)
	}
	return cmd
}

// TestLongDeliveryEqualsSingleCommands compares a machine that reads ahead and commits in steps with one that gets each command
// in a delivery of its own, where it does neither.
func TestLongDeliveryEqualsSingleCommands(t *testing.T) {
	t.Parallel()
	seed := long.Seed(t)
	rng := rand.New(rand.NewPCG(seed, 1))
	bundled, single := newMachine(t), newMachine(t)
	for round := range long.Size(3, 20) {
		bundled.stepBytes, bundled.batchBytes = 8<<10<<rng.IntN(5), 64<<10<<rng.IntN(5)
		var logs []Log
		var want []Result
		for range 3 {
			cmds := make([][]byte, 1+rng.IntN(600))
			for i := range cmds {
				cmds[i] = contendedCommand(t, rng)
				want = append(want, single.apply(cmds[i])...)
			}
			logs = append(logs, bundled.entry(0, cmds...))
		}
		for _, results := range bundled.ApplyBatch(logs) {
			for _, got := range results {
				if !reflect.DeepEqual(got.Txn, want[0].Txn) || !reflect.DeepEqual(got.Err, want[0].Err) {
					t.Fatalf("round %d: the result at revision %d differs from that at %d", round, got.Txn.Revision, want[0].Txn.Revision)
				}
				want = want[1:]
			}
		}
		if got, want := bundled.Digests(), single.Digests(); !maps.Equal(got, want) {
			t.Fatalf("round %d: the digests are %v, want %v", round, got, want)
		}
	}
	bundled.checkDigest()
	bundled.checkSpace()
	want := bundled.Digest()
	if bundled.restart(); bundled.Digest() != want {
		t.Errorf("the digest is %v after a restart, and was %v", bundled.Digest(), want)
	}
}

// TestDeliveryEndsWithItsLastStep: the commands after the step change nothing, so no further commit waits for it.
func TestDeliveryEndsWithItsLastStep(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.stepBytes = 1
	for i := range long.Size(25, 200) {
		ops := make([]kv.Op, 4*fewHashes)
		for k := range ops {
			ops[k] = put(fmt.Sprint(k), fmt.Sprint(i))
		}
		m.apply(mustTxnCommand(t, ops...), mustTxnCommand(t, del("absent")))
		if it, _, err := m.Get("0", 0); err != nil || string(it.Value) != fmt.Sprint(i) {
			t.Fatalf("write %d was applied; a read returns %q, %v", i, it.Value, err)
		}
		m.checkDigest()
	}
}
