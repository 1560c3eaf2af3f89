package wire

import (
	"testing"

	"github.com/settkv/sett/kv"
)

func TestResultKeepsThePrefixOfAJobID(t *testing.T) {
	add := kv.Txn{Then: []kv.Op{{Kind: kv.OpEnqueue, Key: "q"}}}
	for _, id := range []string{"0000000000000007-00001", "z0000000000000007", "\xff0000000000000007"} {
		res := kv.TxnResult{Succeeded: true, Ops: []kv.OpResult{{ModRevision: 7, Item: &kv.Item{Key: id}}}}
		data := AppendTxnResult(nil, &add, &res, func(b []byte) []byte { return b })
		if got, err := ParseTxnResult(data, &add); err != nil || got.Ops[0].JobID() != id {
			t.Errorf("%q was sent as %s, and parsed as %+v: %v", id, data, got, err)
		}
	}
}
