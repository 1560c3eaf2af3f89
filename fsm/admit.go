package fsm

import (
	"cmp"

	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/kv"
)

// itemOverheadBytes estimates the memory of an item of a result, without its key and its value.
const itemOverheadBytes = 256

// admitted is the part of a scanner or a backup that asks the budget before values are read.
type admitted struct{ hold *budget.Hold }

// Admit makes the values that Next reads count for h, until Next is called again.
func (a *admitted) Admit(h *budget.Hold) { a.hold = h }

// admit admits the value of r. The caller must no longer refer to the value before it.
func (a *admitted) admit(r *record) error {
	if r.size > budget.FreeBytes/2 {
		return a.hold.Next(r.memory())
	}
	a.hold.Drop()
	return nil
}

// memory returns what the value of r takes when it is read for a client.
func (r *record) memory() budget.Value {
	v := budget.Value{Bytes: int64(r.size)}
	if r.size >= sharedBytes {
		v.Shared = r.hash
	}
	return v
}

// ReturnedBytes estimates the memory of the items that tx would return if it were applied now. The bigger branch counts.
// It reads no value that lies in pieces, and stops at the limits of a transaction.
func (f *FSM) ReturnedBytes(tx *kv.Txn) (int64, error) {
	im, err := f.read()
	if err != nil {
		return 0, err
	}
	defer im.close()
	limit := int64(im.state.begin(nil, tx, &f.pub.Load().settings).maxReturned)
	then, thenErr := im.returnedBytes(tx.Then, limit)
	other, otherErr := im.returnedBytes(tx.Else, limit)
	return max(then, other), f.failIfCorrupt(cmp.Or(thenErr, otherErr))
}

// returnedBytes estimates the memory of the items that ops return. Their keys and values count up to limit.
func (im *image) returnedBytes(ops []kv.Op, limit int64) (bytes int64, err error) {
	items, visits := 0, 0
	for i := 0; err == nil && i < len(ops) && visits < maxVisitedKeys && bytes < limit; i++ {
		op := &ops[i]
		count := func(key string, r *record, readErr error) (found bool) {
			if err = readErr; r == nil {
				return false
			}
			items, visits = items+1, visits+1
			if bytes += int64(len(key) + len(r.contentType)); !op.KeysOnly {
				bytes += int64(r.size)
			}
			return true
		}
		switch {
		case op.Kind == kv.OpRange:
			visits += rangeCost
			scan := im.scan(op.Range, op.Reverse)
			for n := 0; n < op.Limit && bytes < limit && count(scan.next()); {
				n++
			}
			scan.close()
		case op.Kind == kv.OpGet || op.Previous:
			r, err := im.record(op.Key)
			count(op.Key, r, err)
		}
	}
	return min(bytes, limit) + int64(items)*itemOverheadBytes, err
}

// ItemBytes returns the memory of the items in r, as ReturnedBytes estimates it.
func (r *Result) ItemBytes() (n int64) {
	count := func(it *kv.Item) {
		if it != nil {
			n += int64(len(it.Key)+len(it.ContentType)+len(it.Value)) + itemOverheadBytes
		}
	}
	for i := range r.Txn.Ops {
		o := &r.Txn.Ops[i]
		count(o.Item)
		count(o.Previous)
		for j := range o.Items {
			count(&o.Items[j])
		}
	}
	return n
}
