package fsm

import (
	"cmp"
	"fmt"
	"math"

	"github.com/settkv/sett/engine"
	"github.com/settkv/sett/kv"
)

// MaxExpire is the largest number of keys that one expiry command deletes.
const MaxExpire = 1000

// EncodeExpire encodes the command that deletes expired keys and stored results, oldest first, at most limit of each. limit
// is 1 to MaxExpire.
func EncodeExpire(limit int) []byte { return encodeNumbers(cmdExpire, uint64(limit)) }

// expire deletes expired keys, oldest first, and removes expired results, at most limit of each. A key whose time
// equals the clock is not expired yet: stamps are whole milliseconds, so it may have a fraction of one left. The expiry
// index lacks the changes of this batch, so expire commits them first.
func (b *batch) expire(d *decoder) (Result, error) {
	limit := int(min(d.uvarint(), MaxExpire+1))
	if d.end() != nil || limit < 1 || limit > MaxExpire {
		return Result{}, errMalformed
	}
	if err := b.flush(); err != nil {
		return Result{}, err
	}
	if err := b.settleResults(); err != nil {
		return Result{}, err
	}
	s := &b.f.state
	t := s.begin(b.view, &kv.Txn{}, &b.f.metadata.settings)
	n := 0
	err := b.view.image.eachExpired(s.clock, limit, func(key string, ms uint64) error {
		o, err := t.at(key)
		if err != nil {
			return err
		}
		if o.next == nil || o.next.expires != ms {
			return fmt.Errorf("the expiry index names a key that does not expire at %d", ms)
		}
		n++
		o.expired = true
		return t.remove(o)
	})
	if err != nil {
		return Result{}, err
	}
	if _, err := b.settle(t); err != nil {
		return Result{}, err
	}
	return Result{Txn: kv.TxnResult{Succeeded: true, Ops: []kv.OpResult{{Kind: kv.OpDelete, Deleted: uint64(n)}}}}, b.forget(limit)
}

// eachExpired calls fn with the keys that expire before cluster time now, oldest first, at most limit of them.
func (im *image) eachExpired(now uint64, limit int, fn func(key string, expires uint64) error) error {
	start := im.state.set.key(spaceExpiry, 0)
	it := im.r.Scan(engine.ScanOptions{Start: start, End: im.state.set.expiryKey(now, ""), KeysOnly: true})
	defer it.Close()
	for ; limit > 0 && it.Next(); limit-- {
		ms, key, err := splitTime(it.Key()[len(start):])
		if err == nil {
			err = fn(key, ms)
		}
		if err != nil {
			return err
		}
	}
	return it.Err()
}

// NextExpiry returns the cluster time after which the next expiry command has something to remove: an expired key or
// pin, an abandoned restore, or an expired stored result that later writes have not removed (see forgetAtOnce). ok is
// false if there is nothing.
func (f *FSM) NextExpiry() (ms uint64, ok bool, err error) {
	im, err := f.read()
	if err != nil {
		return 0, false, err
	}
	defer im.close()
	set, p := im.state.set, f.pub.Load()
	key, keyErr := im.firstTime(set.key(spaceExpiry, 0), set.end(spaceExpiry))
	result, resultErr := im.firstTime([]byte{spaceResultTimes}, []byte{spaceResultTimes + 1})
	if err := cmp.Or(keyErr, resultErr); err != nil {
		return 0, false, f.failIfCorrupt(err)
	}
	ms = min(key, result+onceKeep+forgetLate)
	for _, pin := range p.pins {
		ms = min(ms, pin.Expires)
	}
	if p.restore != nil {
		ms = min(ms, p.restore.ends())
	}
	if ms == never {
		return 0, false, nil
	}
	return ms, true, nil
}

// never is later than any cluster time.
const never = math.MaxInt64

// firstTime returns the earliest time in an index by time, or never. All keys of the index begin with start.
func (im *image) firstTime(start, end []byte) (uint64, error) {
	it := im.r.Scan(engine.ScanOptions{Start: start, End: end, KeysOnly: true})
	defer it.Close()
	if !it.Next() {
		return never, it.Err()
	}
	ms, _, err := splitTime(it.Key()[len(start):])
	return ms, err
}

// Expiring returns a transaction that deletes the same keys as an expiry command with that limit at cluster time ms.
// The caller uses it to estimate the cost of that command.
func (f *FSM) Expiring(ms uint64, limit int) (tx kv.Txn, err error) {
	im, err := f.read()
	if err != nil {
		return tx, err
	}
	defer im.close()
	err = im.eachExpired(ms, limit, func(key string, _ uint64) error {
		tx.Then = append(tx.Then, kv.Op{Kind: kv.OpDelete, Key: key})
		return nil
	})
	return tx, f.failIfCorrupt(err)
}
