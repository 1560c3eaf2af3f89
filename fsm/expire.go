package fsm

import (
	"fmt"

	"github.com/settkv/sett/internal/state/codec"
	"github.com/settkv/sett/internal/state/mvcc"
	"github.com/settkv/sett/internal/state/results"
	"github.com/settkv/sett/kv"
)

// MaxExpire is the largest number of keys that one expiry command deletes.
const MaxExpire = 1000

// expire deletes expired keys, oldest first, and removes expired results, at most limit of each. A key whose time
// equals the clock is not expired yet: stamps are whole milliseconds, so it may have a fraction of one left. The expiry
// index lacks the changes of this batch, so expire commits them first.
func (b *batch) expire(d *codec.Decoder) (Result, error) {
	limit := int(min(d.Uvarint(), MaxExpire+1))
	if d.End() != nil || limit < 1 || limit > MaxExpire {
		return Result{}, codec.ErrMalformed
	}
	if err := b.flush(); err != nil {
		return Result{}, err
	}
	if err := b.settleResults(); err != nil {
		return Result{}, err
	}
	s := &b.f.state
	t := beginTxn(s, b.view, &kv.Txn{}, &b.f.metadata.settings)
	n := 0
	err := b.view.image.EachExpired(b.f.metadata.role.expiryTime(s.Clock), limit, func(key string, ms uint64) error {
		o, err := t.at(key)
		if err != nil {
			return err
		}
		if o.next == nil || o.next.Expires != ms {
			return fmt.Errorf("the expiry index names a key that does not expire at %d", ms)
		}
		n++
		o.expired = true
		return t.remove(o)
	})
	if err != nil {
		return Result{}, err
	}
	b.author.Cause = kv.CauseExpiry
	if _, err := b.settle(t); err != nil {
		return Result{}, err
	}
	return Result{Txn: kv.TxnResult{Succeeded: true, Ops: []kv.OpResult{{Kind: kv.OpDelete, Deleted: uint64(n)}}}}, b.f.results.Forget(limit)
}

// NextExpiry returns the cluster time after which the next expiry command has something to remove: an expired key or
// pin, an abandoned restore, or an expired stored result that later writes have not removed. ok is
// false if there is nothing.
func (f *FSM) NextExpiry() (ms uint64, ok bool, err error) {
	ms, err = readOne(f, func(im *mvcc.Image) (uint64, error) {
		key, result, err := im.FirstTimes()
		if !f.pub.Load().role.takesWrites() {
			key = codec.Never
		}
		return min(key, result+results.Keep+forgetLate), err
	})
	if err != nil {
		return 0, false, err
	}
	p := f.pub.Load()
	for _, pin := range p.pins {
		ms = min(ms, pin.Expires)
	}
	if p.restore != nil {
		ms = min(ms, p.restore.ends())
	}
	if ms == codec.Never {
		return 0, false, nil
	}
	return ms, true, nil
}

// Expiring returns a transaction that deletes the same keys as an expiry command with that limit at cluster time ms.
// The caller uses it to estimate the cost of that command.
func (f *FSM) Expiring(ms uint64, limit int) (tx kv.Txn, err error) {
	err = f.reading(func(im *mvcc.Image) error {
		return im.EachExpired(f.pub.Load().role.expiryTime(ms), limit, func(key string, _ uint64) error {
			tx.Then = append(tx.Then, kv.Op{Kind: kv.OpDelete, Key: key})
			return nil
		})
	})
	return tx, err
}
