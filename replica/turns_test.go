package replica

import (
	"testing"
	"testing/synctest"

	"github.com/settkv/sett/kv"
)

// A big transaction that waits, for another one or for compactions, must not keep smaller ones waiting behind it.
func TestWaitingBigTransactionsLetSmallerOnesPass(t *testing.T) {
	for _, backlogged := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			r, store := newAdmitter(100<<30), &fakeCosts{}
			r.costs = store
			store.backlogged.Store(backlogged)
			for range 3 {
				go func() { _, _ = r.admit(t.Context(), command{txn: kv.Txn{Then: []kv.Op{deleteOf(100_000)}}}) }()
				synctest.Wait()
			}
			admitOps(t, r, nil, putOf(2<<20))(nil)
		})
	}
}
