package fsm

import (
	"errors"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/cost"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/kv"
)

// ReturnedBytes estimates the memory of the items that tx would return if it were applied now.
func (rd *Reader) ReturnedBytes(tx *kv.Txn) (int64, error) {
	return readOne(rd, func(im *mvcc.Image) (int64, error) {
		im.Cached = true
		return cost.Returned(im, rd.txnLimits(), tx)
	})
}

func (rd *Reader) txnLimits() command.Limits { return command.LimitsOf(&rd.pub.Load().settings) }

// ItemBytes returns the memory of the items in r, as ReturnedBytes estimates it.
func ItemBytes(r *Result) (n int64) {
	for it := range r.Txn.Items {
		n += int64(len(it.Key)+len(it.ContentType)+len(it.Value)) + cost.ItemOverheadBytes
	}
	return n
}

// Cost is an upper bound of the disk space and the memory that a transaction needs on each node.
type Cost = cost.Cost

// MaxCost returns the cost of tx on the worst possible data. It reads nothing. A transaction that returns items or
// deletes a range can cost as much as the largest one.
func MaxCost(tx kv.Txn) Cost { return cost.Worst(&tx) }

// Cost returns the cost of tx on the newest revision. It is less exact if DiskBytes is at most enough.
func (rd *Reader) Cost(tx kv.Txn, enough int64) (Cost, error) {
	return readOne(rd, func(im *mvcc.Image) (Cost, error) {
		im.Cached = true
		return cost.Of(im, rd.txnLimits(), &tx, enough)
	})
}

// Backlogged reports whether the data store is still compacting earlier writes, so that a big transaction would hold other
// writes for longer than usual.
func (f *FSM) Backlogged() bool { return f.store.Engine().Backlogged() }

// Shrinks reports whether tx, if it were applied now, would store no more than it frees. It holds the memory
// that MaxCost names. It is for this module.
func (rd *Reader) Shrinks(tx *kv.Txn) (bool, error) {
	return readOne(rd, func(im *mvcc.Image) (bool, error) {
		v := newView(im)
		v.caller.permit = PermitAlways
		t := beginTxn(&im.State, v, tx, &rd.pub.Load().settings)
		if _, err := t.run(tx); err != nil {
			if e, ok := errors.AsType[*kv.Error](err); ok && e.Outcome == kv.OutcomeNotApplied {
				return false, nil
			}
			return false, err
		}
		size := func(key string, r *mvcc.Record) int {
			if r == nil {
				return 0
			}
			return storedKeyBytes + len(key) + len(r.ContentType) + int(r.Size)
		}
		growth := 0
		for _, s := range t.slots {
			growth += size(s.key, s.next) - size(s.key, s.cur)
		}
		return growth <= 0, nil
	})
}

// storedKeyBytes estimates what a key takes in the data store beside its texts.
const storedKeyBytes = 48
