package replica

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/kv"
)

// fakeCosts takes the limit of a range for the number of its keys. Each costs a KiB of disk space and of memory.
type fakeCosts struct{ backlogged, shrinks atomic.Bool }

func (*fakeCosts) Info() fsm.Info { return fsm.Info{} }

func (*fakeCosts) ReturnedBytes(*kv.Txn) (int64, error) { return 1 << 10, nil }

func (f *fakeCosts) Shrinks(*kv.Txn) (bool, error) { return f.shrinks.Load(), nil }

func (f *fakeCosts) Backlogged() bool { return f.backlogged.Load() }

func (*fakeCosts) Cost(t kv.Txn, _ int64) (fsm.Cost, error) {
	var single kv.Txn
	var keys int64
	for _, op := range t.Then {
		if keys += int64(op.Limit); op.Limit == 0 && op.Kind != kv.OpGet {
			single.Then = append(single.Then, op)
		}
	}
	c := fsm.MaxCost(single)
	c.DiskBytes, c.MemoryBytes, c.Measured = c.DiskBytes+keys<<10, c.MemoryBytes+keys<<10, keys > 0
	return c, nil
}

// newAdmitter returns a leader with so much free space.
func newAdmitter(free int64) *Replica {
	r, _, _ := newAsker("n1")
	r.cfg.Disk, r.costs = &fakeDisk{}, &fakeCosts{}
	r.memory, r.turn = semaphore.NewWeighted(txnMemoryBytes), semaphore.NewWeighted(1)
	r.disks.own = func() int64 { return free }
	return r
}

func deleteOf(keys int) kv.Op { return kv.Op{Kind: kv.OpDeleteRange, Limit: keys} }
func putOf(bytes int) kv.Op   { return kv.Op{Kind: kv.OpPut, Key: "a", Value: make([]byte, bytes)} }

// admitOps checks that admit returns the error want within a second.
func admitOps(t *testing.T, r *Replica, want error, ops ...kv.Op) (release func(error)) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	release, err := r.admit(ctx, command{txn: kv.Txn{Then: ops}})
	if !errors.Is(err, want) || err != nil && kv.AsError(err).Outcome != kv.OutcomeNotApplied {
		t.Fatalf("got %v, want %v", err, want)
	}
	return release
}

func TestMixedTransactionsNeedFreeSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newAdmitter(20 << 20)
		admitOps(t, r, kv.ErrDiskFull, deleteOf(30_000))
		admitOps(t, r, kv.ErrDiskFull, deleteOf(30_000), putOf(1))
		admitOps(t, r, kv.ErrDiskFull, putOf(12<<20)) // it is written to the log too
		admitOps(t, r, nil, deleteOf(10_000), putOf(1))(nil)
	})
}

func TestFullDiskAdmitsATransactionThatFreesWhatItStores(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newAdmitter(20 << 20)
		disk, store := &fakeDisk{}, &fakeCosts{}
		r.cfg.Disk, r.costs = disk, store
		disk.full.Store(true)
		finish := []kv.Op{{Kind: kv.OpDelete, Key: "job"}, putOf(100)}
		admitOps(t, r, kv.ErrDiskFull, finish...)
		store.shrinks.Store(true)
		admitOps(t, r, nil, finish...)(nil)
		admitOps(t, r, kv.ErrDiskFull, putOf(100))
	})
}

func TestTransactionsInFlightShareTheFreeSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newAdmitter(40 << 20)
		release := admitOps(t, r, nil, deleteOf(25_000), putOf(1))
		admitOps(t, r, kv.ErrDiskFull, deleteOf(25_000), putOf(1))
		admitOps(t, r, nil, putOf(1))(nil)
		time.AfterFunc(time.Second/2, func() { release(nil) })
		admitOps(t, r, nil, deleteOf(25_000), putOf(1))(nil)

		// The range may contain the keys of a write in flight.
		release = admitOps(t, r, nil, putOf(8<<20))
		admitOps(t, r, kv.ErrDiskFull, deleteOf(15_000))
		release(nil)
		admitOps(t, r, nil, deleteOf(15_000))(nil)
	})
}

func TestReservationsInFlightCountOnBigDisks(t *testing.T) {
	r := diskBudget{own: func() int64 { return 2 * plentyBytes }}
	for i := range 5 {
		if _, ok := r.claim(needOf(plentyBytes / 2)); ok != (i < 4) {
			t.Fatalf("claim %d: %v", i, ok)
		}
	}
}

func TestBigTransactionsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newAdmitter(100 << 30)
		release := admitOps(t, r, nil, deleteOf(100_000))
		admitOps(t, r, kv.ErrOverloaded, deleteOf(100_000))
		admitOps(t, r, nil, putOf(8<<20))(nil)
		admitOps(t, r, nil, deleteOf(10))(nil)
		time.AfterFunc(time.Second/2, func() { release(nil) })
		admitOps(t, r, nil, deleteOf(100_000))(nil)
	})
}

func TestVoterWithLittleSpaceDoesNotHoldUpSmallWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newAdmitter(100 << 30)
		voter := func(role string, room int64) cluster.ServerStatus {
			return cluster.ServerStatus{Voter: true, Answered: true, Live: true, Status: cluster.Status{Role: role, Room: room}}
		}
		r.disks.survey(func() []cluster.ServerStatus {
			return []cluster.ServerStatus{voter(kv.RoleLeader, 100<<30), voter(kv.RoleFollower, 100<<30), voter(kv.RoleFollower, 10)}
		})
		admitOps(t, r, nil, putOf(1))(nil)
		admitOps(t, r, nil, putOf(2<<20), deleteOf(10))(nil)
		admitOps(t, r, kv.ErrDiskFull, deleteOf(100_000), putOf(1))
	})
}

func TestBigTransactionsWaitForCompactions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, store := newAdmitter(100<<30), &fakeCosts{}
		r.costs = store
		store.backlogged.Store(true)
		admitOps(t, r, kv.ErrOverloaded, deleteOf(100_000))
		admitOps(t, r, nil, deleteOf(10_000))(nil)
		time.AfterFunc(time.Second/2, func() { store.backlogged.Store(false) })
		admitOps(t, r, nil, deleteOf(100_000))(nil)
	})
}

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

func TestNearlyFullDisksAdmitClaims(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, own := range []bool{true, false} {
			r, disk := newAdmitter(20<<20), &fakeDisk{}
			r.cfg.Disk = disk
			disk.full.Store(own)
			r.disks.quorumFull.Store(!own)
			take := kv.Op{Kind: kv.OpTake, Key: "q", TTL: time.Hour}
			extend := kv.Op{Kind: kv.OpPut, Key: "q/_held/a", KeepValue: true, TTL: time.Hour}
			admitOps(t, r, nil, take)(nil)
			admitOps(t, r, nil, append(kv.Job{Queue: "q", ID: "a"}.Finish().Else, extend)...)(nil)
			admitOps(t, r, kv.ErrDiskFull, kv.Op{Kind: kv.OpEnqueue, Key: "q"})
			admitOps(t, r, kv.ErrDiskFull, kv.Op{Kind: kv.OpPut, Key: extend.Key})
			admitOps(t, r, kv.ErrDiskFull, extend, kv.Op{Kind: kv.OpTxn, Txn: &kv.Txn{Else: []kv.Op{putOf(1)}}})
			r.disks.own = func() int64 { return 0 }
			admitOps(t, r, kv.ErrDiskFull, take)
		}
	})
}
