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
	rest := kv.Range{Start: key, End: op.Range.End}
	if t.tail.count == 0 {
		if op != t.only || len(t.slots) < stepKeys || t.v.hasSlotIn(rest) {
			return false
		}
		t.tail.keys = rest
	}
	t.tail.count++
	return true
}

// settleTail adds the deletion of the keys in the tail of t to the commit.
func (b *batch) settleTail(t *txn) error {
	scan := b.view.image.scan(t.tail.keys, false)
	defer scan.close()
	var step []*slot
	for left := t.tail.count; left > 0; left-- {
		key, rec, err := scan.next()
		if err != nil {
			return err
		}
		if rec == nil {
			return kv.Errorf(kv.CodeCorruption, "a second scan of a range lacks %d keys", left)
		}
		o := &slot{key: key, stored: rec, cur: rec}
		if err := b.settleKey(o, t.rev); err != nil {
			return err
		}
		if step = append(step, o); len(step) == stepKeys || left == 1 {
			b.f.state.live += b.f.directories.writeBefore(b.w, key)
			b.f.uncovered += len(step)
			b.writeRecords(step)
			step = step[:0]
		}
	}
	return nil
}
