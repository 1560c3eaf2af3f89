package command

import (
	"cmp"
	"fmt"
	"time"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/kv"
)

// unknownLeaseTTL stands in for the time to live of a replayed lease, until a StandbyLeases brings it.
const unknownLeaseTTL = time.Minute

// AppendRevision appends a revision to a StandbyReplay. Its times must be cluster times. The changes have the format of
// the entries of an exact restore.
func AppendRevision(cmd []byte, r *role.Revision) ([]byte, error) {
	e := codec.Encoder{Buf: cmd}
	e.Uvarint(uint64(r.Number), codec.Millis(r.By.Time))
	e.Byte(byte(r.By.Cause))
	e.Text(r.By.Author[:min(len(r.By.Author), maxAuthorBytes)])
	e.Bool(r.Expired)
	e.Uvarint(uint64(len(r.Changes)))
	for _, c := range r.Changes {
		c.LeaseTTL = cmp.Or(c.LeaseTTL, unknownLeaseTTL)
		if err := ValidateEntry(&c, true); err != nil {
			return nil, kv.AsError(err).Restate("the key %+.200q of revision %d can't be stored: %s",
				c.Item.Key, r.Number, kv.AsError(err).Msg)
		}
		e.Buf = AppendRestoreEntry(e.Buf, &c, true)
	}
	return e.Buf, nil
}

// DecodeRevisions reads the body of StandbyReplay. The values are slices of it.
func DecodeRevisions(d *codec.Decoder) (list []role.Revision) {
	for len(d.Buf) > 0 {
		r := role.Revision{Number: d.Revision()}
		r.By = kv.Attribution{Time: codec.TimeOf(d.Uvarint()), Cause: kv.Cause(d.Byte()), Author: d.Text()}
		r.Expired = d.Bool()
		d.FailIf(r.By.Cause > kv.CauseUndo || len(r.By.Author) > maxAuthorBytes)
		for n := d.Count(3); n > 0 && d.Err == nil; n-- {
			c, exact := DecodeRestoreEntry(d)
			d.FailIf(!exact || c.Item.Key == "" || len(c.Item.Key) > kv.MaxKeyBytesBound)
			r.Changes = append(r.Changes, c)
		}
		list = append(list, r)
	}
	return list
}

// checkReplay returns a transaction with the cost of all revisions, for their admission.
func checkReplay(body []byte) (t kv.Txn, err error) {
	d := codec.Decoder{Buf: body}
	for _, r := range DecodeRevisions(&d) {
		for i := range r.Changes {
			it := &r.Changes[i].Item
			op := kv.Op{
				Kind: kv.OpPut, Key: it.Key, Value: it.Value, ContentType: it.ContentType, Lease: it.Lease,
				ExpiresAt: it.ExpiresAt,
			}
			if r.Changes[i].Deleted {
				op.Kind = kv.OpDelete
			}
			t.Then = append(t.Then, op)
		}
	}
	return t, d.End()
}

func describeReplay(d *codec.Decoder) string {
	list := DecodeRevisions(d)
	if len(list) == 0 {
		return "no revisions"
	}
	return fmt.Sprintf("revisions %d to %d", list[0].Number, list[len(list)-1].Number)
}
