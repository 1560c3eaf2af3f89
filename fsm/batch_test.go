package fsm

import (
	"fmt"
	"runtime"
	"testing"
	"unsafe"
	"weak"

	"github.com/settkv/sett/kv"
)

// The keys are most of the memory of a big range delete. They must be freed while its commit is written.
func TestCommitFreesTheKeysThatItHasWritten(t *testing.T) {
	m := newMachine(t)
	m.applyPuts(stepKeys, churn(stepKeys), nil)
	cmd, err := encodeTxn(kv.Txn{Then: []kv.Op{{Kind: kv.OpDeleteRange}}}, 0)
	if err != nil {
		t.Fatal(err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	b, err := m.newBatch()
	if err != nil {
		t.Fatal(err)
	}
	defer b.close()
	if _, err := b.applyCommand(cmd, false); err != nil || len(b.dirty) != stepKeys {
		t.Fatalf("%d keys have changed: %v", len(b.dirty), err)
	}
	slots := b.dirty // a commit holds them until its last step
	key := weak.Make(unsafe.StringData(slots[0].key))
	if err := b.commit(); err != nil {
		t.Fatal(err)
	}
	runtime.GC()
	if key.Value() != nil {
		t.Error("the key is still in memory")
	}
	runtime.KeepAlive(slots)
}

// A commit of more than stepKeys keys hashes them in another goroutine.
func TestDigestOfABigTransaction(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	for _, value := range []string{"first", "second"} {
		ops := make([]kv.Op, stepKeys+10)
		for i := range ops {
			ops[i] = put(fmt.Sprint(i, "/a/k"), value)
		}
		m.mustTxn(ops...)
	}
	m.mustTxn(kv.Op{Kind: kv.OpDeleteRange, Limit: stepKeys + 5})
	m.checkDigest()
}
