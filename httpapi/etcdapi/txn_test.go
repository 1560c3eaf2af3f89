package etcdapi

import (
	"math/rand/v2"
	"testing"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
)

func randomWrites(rng *rand.Rand, depth int) *kv.Txn {
	branch := func() []kv.Op {
		ops := make([]kv.Op, rng.IntN(4))
		for i := range ops {
			key := 'a' + rng.Int32N(20)
			switch kind := rng.IntN(12); {
			case kind < 4 && depth > 0:
				ops[i] = kv.Op{Kind: kv.OpTxn, Txn: randomWrites(rng, depth-1)}
			case kind < 8:
				ops[i] = kv.Op{Kind: kv.OpPut, Key: string(key)}
			case kind < 9:
				ops[i] = kv.Op{Kind: kv.OpDelete, Key: string(key)}
			case kind < 11:
				ops[i] = kv.Op{Kind: kv.OpDeleteRange, Range: kv.Range{Start: string(key), End: string(key + 1 + rng.Int32N(8))}}
			default:
				ops[i] = kv.Op{Kind: kv.OpDeleteRange, Range: kv.Range{Start: string(key)}}
			}
		}
		return ops
	}
	return &kv.Txn{Then: branch(), Else: branch()}
}

// hasDuplicate compares all pairs of operations that can be executed together.
func hasDuplicate(t *kv.Txn) (found bool) {
	for _, branch := range [][]kv.Op{t.Then, t.Else} {
		for i := range branch {
			found = found || branch[i].Txn != nil && hasDuplicate(branch[i].Txn)
			for a := range (kv.Txn{Then: branch[i : i+1]}).Ops {
				for b := range (kv.Txn{Then: branch[:i], Else: branch[i+1:]}).Ops {
					found = found || a.Kind == kv.OpPut && (b.Key == a.Key || b.Kind == kv.OpDeleteRange && b.Range.Contains(a.Key))
				}
			}
		}
	}
	return found
}

func TestDuplicateKeysAreFoundAcrossNestedBranches(t *testing.T) {
	seed := long.Seed(t)
	rng, seen := rand.New(rand.NewPCG(seed, 0)), map[bool]int{}
	for i := range 10_000 {
		txn := randomWrites(rng, 2)
		_, ok := writesOf(txn)
		if seen[ok]++; ok == hasDuplicate(txn) {
			t.Fatalf("seed %d, transaction %d: accepted: %t", seed, i, ok)
		}
	}
	if seen[true] < 500 || seen[false] < 500 {
		t.Errorf("seed %d: the results are one-sided: %v", seed, seen)
	}
}
