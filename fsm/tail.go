package fsm

import "github.com/settkv/sett/kv"

// tail is the part of a big range delete whose keys get no slots in the view. The evaluation only counts them, and
// settleTail reads them again and writes them step by step. So the delete needs the memory of one step.
//
// Invariant (pure apply): a tail changes the same keys in the same order as slots would. Only a transaction of one
// operation has a tail, so no quota and no later operation depends on its keys. The batch ends with that command,
// because it deletes more than maxDeleted keys.
type tail struct {
	keys  kv.Range
	count int // of the first keys of the range, which are deleted
}

// inTail reports whether the key that op deletes next belongs to the tail, and counts it there.
func (t *txn) inTail(op *kv.Op, key string) bool {
	if !t.lone || len(t.slots) < stepKeys {
		return false
	}
	if t.tail.count == 0 {
		t.tail.keys = kv.Range{Start: key, End: op.Range.End}
	}
	t.tail.count++
	return true
}

// settleTail adds the deletion of the keys in the tail of t to the commit.
func (b *batch) settleTail(t *txn) error {
	scan, err := b.view.scan(t.tail.keys, false)
	if err != nil {
		return err
	}
	defer scan.close()
	var step []*slot
	for left := t.tail.count; left > 0; left-- {
		key, o, rec, err := scan.next()
		switch {
		case err != nil:
			return err
		case o != nil: // an earlier command of the batch has used the key
			o.next = nil
			b.markDirty(o)
		case rec != nil:
			o = &slot{key: key, stored: rec, cur: rec}
			step = append(step, o)
		default:
			return kv.Errorf(kv.CodeCorruption, "a second scan of a range lacks %d keys", left)
		}
		if err := b.settleKey(o, t.rev); err != nil {
			return err
		}
		if len(step) == stepKeys || left == 1 {
			b.f.state.Live += b.f.directories.WriteBefore(b.w, key)
			b.f.uncovered += len(step)
			b.writeRecords(step, 0)
			step = step[:0]
		}
	}
	return nil
}
