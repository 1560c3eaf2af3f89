package cost

import (
	"cmp"
	"errors"

	"github.com/settkv/sett/internal/state/command"
	"github.com/settkv/sett/internal/state/mvcc"
	"github.com/settkv/sett/kv"
)

// ItemOverheadBytes estimates the memory of an item of a result, without its key and its value.
const ItemOverheadBytes = 256

// Returned estimates the memory of the items that tx would return on im. The bigger branch counts, with both branches
// of its nested transactions. It reads no value that lies in pieces, and stops at the limits of a transaction.
func Returned(im *mvcc.Image, l command.Limits, tx *kv.Txn) (int64, error) {
	then := returning{im: im, limit: int64(l.Returned(!tx.ReadOnly())), maxVisits: max(l.Held, command.MaxReturnedKeys)}
	other := then
	err := cmp.Or(then.add(tx.Then), other.add(tx.Else))
	return max(then.memory(), other.memory()), err
}

// returning adds up the items that a branch returns. Their keys and values count up to limit.
type returning struct {
	im            *mvcc.Image
	bytes, limit  int64
	items, visits int
	maxVisits     int
}

func (r *returning) memory() int64 { return min(r.bytes, r.limit) + int64(r.items)*ItemOverheadBytes }

func (r *returning) full() bool { return r.visits >= r.maxVisits || r.bytes >= r.limit }

// add adds the items that ops would return, until r is full. A query is estimated by the first keys of its range,
// regardless of its sort order and filters.
func (r *returning) add(ops []kv.Op) (err error) {
	for i := 0; err == nil && i < len(ops) && !r.full(); i++ {
		op := &ops[i]
		count := func(key string, rec *mvcc.Record, readErr error) (found bool) {
			err = readErr
			if rec == nil {
				return false
			}
			r.items, r.visits = r.items+1, r.visits+1
			r.bytes += int64(len(key) + len(rec.ContentType))
			if !op.KeysOnly {
				r.bytes += int64(rec.Size)
			}
			return true
		}
		switch q, limit := command.QueryOf(op); {
		case op.Txn != nil:
			err = cmp.Or(r.add(op.Txn.Then), r.add(op.Txn.Else))
		case op.Kind == kv.OpRange && !q.CountOnly || op.Kind == kv.OpDeleteRange && op.Previous:
			r.visits += command.RangeCost
			if q.Revision != 0 {
				r.visits += command.PastCost
			}
			scan := near(r.im, q.Revision, &r.visits, r.maxVisits).Scan(op.Range, op.Reverse)
			for n := 0; n < limit && !r.full() && count(scan.Next()); {
				n++
			}
			scan.Close()
			if errors.Is(err, errEnough) {
				return nil
			}
		case op.Kind == kv.OpGet || op.Previous:
			rec, err := r.im.Record(op.Key)
			count(op.Key, rec, err)
		}
	}
	return err
}

// errEnough ends the scan of an estimate that has visited as many keys as a transaction may.
var errEnough = errors.New("the estimate has visited enough keys")

// near returns an image at rev for an estimate. If rev is 0 or can't be read, it returns im. The result shares im's
// reader, so close only im. Its scans add each skipped key to visited, and fail with errEnough once that exceeds limit.
func near(im *mvcc.Image, rev kv.Revision, visited *int, limit int) *mvcc.Image {
	if rev == 0 || im.Readable(rev, 0) != nil {
		return im
	}
	return im.Past(rev, func(keys int) error {
		if *visited += keys; *visited > limit {
			return errEnough
		}
		return nil
	})
}
