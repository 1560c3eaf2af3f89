package fsm

import (
	"errors"
	"fmt"
	"testing"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/kv"
)

func TestQuotaOfANamespace(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	quota := func(keys uint64) []byte {
		return command.EncodeQuota(kv.DirectoryQuota{Directory: "/r/p/a/", Quota: kv.Quota{Keys: keys}})
	}
	written := 0
	next := func() kv.Txn {
		written++
		return kv.Txn{Then: []kv.Op{put(fmt.Sprint("/r/p/a/", written), "v")}}
	}
	admits := func(n int) {
		t.Helper()
		for i := range n + 1 {
			if _, err := m.txn(next()); errors.Is(err, kv.ErrQuotaExceeded) != (i == n) {
				t.Fatalf("key %d of %d: %v", i+1, n, err)
			}
		}
		m.mustTxn(put("/r/p/b/1", "v"))
		m.checkSpace()
	}
	uncommitted, _ := encodeTxn(next(), 0)
	m.apply(EncodeLevel(feature.Level3))
	m.apply(uncommitted, quota(3))
	admits(2)
	m.restart()
	m.mustTxn(kv.Op{Kind: kv.OpDeleteRange})
	admits(3)
	m.apply(quota(0))
	m.mustTxn(next().Then...)
	m.checkSpace()
	m.apply(quota(5))
	admits(1)
	m.restore(1, kv.Item{Key: "/r/p/a/restored", Version: 1})
	admits(4)
	if r := m.apply(EncodeRestoreBegin(2, 0), quota(0)); !errors.Is(r[1].Err, kv.ErrConflict) {
		t.Errorf("during a restore: %v", r[1].Err)
	}
}
