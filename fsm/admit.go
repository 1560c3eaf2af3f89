package fsm

import (
	"cmp"
	"errors"

	"github.com/settkv/sett/internal/base/budget"
	"github.com/settkv/sett/kv"
)

// itemOverheadBytes estimates the memory of an item of a result, without its key and its value.
const itemOverheadBytes = 256

// admitted is embedded in scanners and backups. It reserves memory in the budget before they read a value.
type admitted struct{ hold *budget.Hold }

// Admit charges each value that Next reads to h, until the following call of Next.
func (a *admitted) Admit(h *budget.Hold) { a.hold = h }

// admit reserves memory for the value of r. The caller must have finished with the previous value.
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

// ReturnedBytes estimates the memory of the items that tx would return if it were applied now. The bigger branch counts,
// with both branches of its nested transactions. It reads no value that lies in pieces, and stops at the limits of a transaction.
func (f *FSM) ReturnedBytes(tx *kv.Txn) (int64, error) {
	im, err := f.read()
	if err != nil {
		return 0, err
	}
	defer im.close()
	l := limitsOf(&f.pub.Load().settings)
	then := returning{im: im, limit: int64(l.returned(!tx.ReadOnly())), maxVisits: max(l.held, maxReturnedKeys)}
	other := then
	err = cmp.Or(then.add(tx.Then), other.add(tx.Else))
	return max(then.memory(), other.memory()), f.failIfCorrupt(err)
}

// returning adds up the items that a branch returns. Their keys and values count up to limit.
type returning struct {
	im            *image
	bytes, limit  int64
	items, visits int
	maxVisits     int
}

func (r *returning) memory() int64 { return min(r.bytes, r.limit) + int64(r.items)*itemOverheadBytes }

func (r *returning) full() bool { return r.visits >= r.maxVisits || r.bytes >= r.limit }

// add adds the items that ops would return, until r is full. A query is estimated by the first keys of its range,
// regardless of its sort order and filters.
func (r *returning) add(ops []kv.Op) (err error) {
	for i := 0; err == nil && i < len(ops) && !r.full(); i++ {
		op := &ops[i]
		count := func(key string, rec *record, readErr error) (found bool) {
			err = readErr
			if rec == nil {
				return false
			}
			r.items, r.visits = r.items+1, r.visits+1
			r.bytes += int64(len(key) + len(rec.contentType))
			if !op.KeysOnly {
				r.bytes += int64(rec.size)
			}
			return true
		}
		switch q, limit := queryOf(op); {
		case op.Txn != nil:
			err = cmp.Or(r.add(op.Txn.Then), r.add(op.Txn.Else))
		case op.Kind == kv.OpRange && !q.CountOnly || op.Kind == kv.OpDeleteRange && op.Previous:
			r.visits += rangeCost
			if q.Revision != 0 {
				r.visits += pastCost
			}
			scan := r.im.near(q.Revision, &r.visits, r.maxVisits).scan(op.Range, op.Reverse)
			for n := 0; n < limit && !r.full() && count(scan.next()); {
				n++
			}
			scan.close()
			if errors.Is(err, errEnough) {
				return nil
			}
		case op.Kind == kv.OpGet || op.Previous:
			rec, err := r.im.record(op.Key)
			count(op.Key, rec, err)
		}
	}
	return err
}

// errEnough ends the scan of an estimate that has visited as many keys as a transaction may.
var errEnough = errors.New("the estimate has visited enough keys")

// near returns an image at rev for an estimate. If rev is 0 or can't be read, it returns im. The result shares im's
// reader, so close only im. Its scans add each skipped key to visited, and fail with errEnough once that exceeds limit.
func (im *image) near(rev kv.Revision, visited *int, limit int) *image {
	if rev == 0 || im.readable(rev, 0) != nil {
		return im
	}
	return im.past(rev, func(keys int) error {
		if *visited += keys; *visited > limit {
			return errEnough
		}
		return nil
	})
}

// ItemBytes returns the memory of the items in r, as ReturnedBytes estimates it.
func (r *Result) ItemBytes() (n int64) {
	for it := range r.Txn.Items {
		n += int64(len(it.Key)+len(it.ContentType)+len(it.Value)) + itemOverheadBytes
	}
	return n
}
