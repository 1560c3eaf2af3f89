package fsm

import (
	"github.com/settkv/sett/internal/state/command"
	"github.com/settkv/sett/internal/state/cost"
	"github.com/settkv/sett/internal/state/mvcc"
	"github.com/settkv/sett/kv"
)

// ReturnedBytes estimates the memory of the items that tx would return if it were applied now.
func (f *FSM) ReturnedBytes(tx *kv.Txn) (int64, error) {
	return readOne(f, func(im *mvcc.Image) (int64, error) {
		im.Cached = true
		return cost.Returned(im, f.txnLimits(), tx)
	})
}

func (f *FSM) txnLimits() command.Limits { return command.LimitsOf(&f.pub.Load().settings) }

// ItemBytes returns the memory of the items in r, as ReturnedBytes estimates it.
func (r *Result) ItemBytes() (n int64) {
	for it := range r.Txn.Items {
		n += int64(len(it.Key)+len(it.ContentType)+len(it.Value)) + cost.ItemOverheadBytes
	}
	return n
}

// Cost is an upper bound of the disk space and the memory that a transaction needs on each node.
type Cost cost.Cost

// MaxCost returns the cost of tx on the worst possible data. It reads nothing. A transaction that returns items or
// deletes a range can cost as much as the largest one.
func MaxCost(tx kv.Txn) Cost { return Cost(cost.Worst(&tx)) }

// Cost returns the cost of tx on the newest revision. It is less exact if DiskBytes is at most enough.
func (f *FSM) Cost(tx kv.Txn, enough int64) (Cost, error) {
	c, err := readOne(f, func(im *mvcc.Image) (cost.Cost, error) {
		im.Cached = true
		return cost.Of(im, f.txnLimits(), &tx, enough)
	})
	return Cost(c), err
}

// Backlogged reports whether the data store is still compacting earlier writes, so that a big transaction would hold other
// writes for longer than usual.
func (f *FSM) Backlogged() bool { return f.store.Engine().Backlogged() }
