package fsm

import (
	"errors"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/expiry"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/fsm/results"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/kv"
)

// MaxExpire is the largest number of keys that one expiry command deletes.
const MaxExpire = 1000

// expire deletes expired keys, oldest first, and removes expired results, at most limit of each. The expiry
// index lacks the changes of this batch, so expire commits them first.
func (b *batch) expire(d *codec.Decoder) (Result, error) {
	limit := int(min(d.Uvarint(), MaxExpire+1))
	if d.End() != nil || limit < 1 || limit > MaxExpire {
		return Result{}, codec.ErrMalformed
	}
	if err := b.flush(); err != nil {
		return Result{}, err
	}
	keys, err := b.view.image.Expired(b.f.metadata.role.expiryTime(b.f.state.Clock), limit)
	if err != nil {
		return Result{}, err
	}
	r, err := b.removeExpired(keys, limit)
	if err == nil && r.Txn.Ops[0].Deleted != uint64(len(keys)) {
		err = errors.New("the expiry index names a key that has not expired")
	}
	return r, err
}

// expireKeys is like expire, for keys that the leader has chosen. A client may have written them since.
func (b *batch) expireKeys(d *codec.Decoder) (Result, error) {
	keys := command.DecodeNames(d)
	if d.End() != nil || len(keys) < 1 || len(keys) > MaxExpire {
		return Result{}, codec.ErrMalformed
	}
	if err := b.flush(); err != nil {
		return Result{}, err
	}
	return b.removeExpired(keys, len(keys))
}

// removeExpired deletes those of keys that have expired, and at most limit expired results. A key whose time equals the
// clock is not expired yet: stamps are whole milliseconds, so it may have a fraction of one left.
func (b *batch) removeExpired(keys []string, limit int) (Result, error) {
	if err := b.settleResults(); err != nil {
		return Result{}, err
	}
	s := &b.f.state
	t := beginTxn(s, b.view, &kv.Txn{}, &b.f.metadata.settings)
	deleted := kv.OpResult{Kind: kv.OpDelete}
	for _, key := range keys {
		o, err := t.at(key)
		if err == nil && o.next != nil && o.next.Expires != 0 && o.next.Expires < b.f.metadata.role.expiryTime(s.Clock) {
			deleted.Deleted++
			o.expired = true
			err = t.remove(o)
		}
		if err != nil {
			return Result{}, err
		}
	}
	b.author.Cause = kv.CauseExpiry
	if _, err := b.settle(t); err != nil {
		return Result{}, err
	}
	return Result{Txn: kv.TxnResult{Succeeded: true, Ops: []kv.OpResult{deleted}}}, b.f.results.Forget(limit)
}

// NextExpiry returns the cluster time after which the next expiry command has something to remove: an expired key or
// pin, an abandoned restore, or an expired stored result that later writes have not removed. ok is
// false if there is nothing.
func (rd *Reader) NextExpiry() (ms uint64, ok bool, err error) {
	ms, err = readOne(rd, func(im *mvcc.Image) (uint64, error) {
		key, result, err := im.FirstTimes()
		if !rd.pub.Load().role.takesWrites() {
			key = codec.Never
		}
		return min(key, result+results.Keep+forgetLate), err
	})
	if err != nil {
		return 0, false, err
	}
	p := rd.pub.Load()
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

// Expiring returns the next expiry command at cluster time ms, for at most limit keys, and a transaction that deletes
// the same keys. The caller uses that to estimate the cost. During a backlog, it passes the same lanes to each call.
// Otherwise lanes is nil, and the oldest keys go first.
func (rd *Reader) Expiring(ms uint64, limit int, lanes *expiry.Lanes) (cmd []byte, tx kv.Txn, err error) {
	var keys []string
	role := rd.pub.Load().role
	err = rd.reading(func(im *mvcc.Image) (err error) {
		if lanes != nil && im.State.Level >= feature.ExpiryLanes && role.takesWrites() {
			keys, err = lanes.Next(im, limit)
			cmd = command.EncodeExpireKeys(keys)
		}
		if len(keys) == 0 && err == nil {
			keys, err = im.Expired(role.expiryTime(ms), limit)
			cmd = EncodeExpire(limit)
		}
		return err
	})
	for _, key := range keys {
		tx.Then = append(tx.Then, kv.Op{Kind: kv.OpDelete, Key: key})
	}
	return cmd, tx, err
}
