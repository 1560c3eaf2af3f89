package mvcc

import (
	"context"
	"errors"
	"iter"

	"github.com/settkv/sett/kv"
)

// UndoPlan is an undo whose revisions are known.
type UndoPlan struct {
	From, To kv.Revision
	// Each calls visit once for each key that differs from its state before the selected changes, until ctx ends or visit fails.
	Each func(ctx context.Context, visit func(*UndoStep) error) error
	// Survey reads the selected changes, and plans no step.
	Survey func(ctx context.Context) (UndoSurvey, error)
	// Pin keeps the plan's history on all nodes, even if the undo is interrupted. Unpin ends that once the undo is
	// complete, for its earlier attempts too. Abandon ends it only if this attempt has created the pin. The replica
	// sets all three.
	Pin     func(ctx context.Context) error
	Unpin   func(ctx context.Context)
	Abandon func(ctx context.Context) error
}

// UndoSurvey describes the selection of a plan.
type UndoSurvey struct {
	// Found is true if it has a change, even one that is undone already.
	Found bool
	// Torn is as in kv.UndoResult.
	Torn kv.Revision
}

var errStopped = errors.New("the loop over the steps has ended")

// Steps is Each as an iterator. An error is the last thing that it yields, with a nil step.
func (p *UndoPlan) Steps(ctx context.Context) iter.Seq2[*UndoStep, error] {
	return func(yield func(*UndoStep, error) bool) {
		more := true
		err := p.Each(ctx, func(s *UndoStep) error {
			more = more && yield(s, nil)
			if !more {
				return errStopped
			}
			return nil
		})
		if err != nil && more {
			yield(nil, err)
		}
	}
}

// UndoStep is the part of a plan for one key. It is valid until visit returns.
type UndoStep struct {
	kv.UndoKey
	// Seen is the key's mod revision when the step was planned, or 0 if it was absent.
	Seen kv.Revision
	// Load reads the item that a return or a revert puts. Its value has ValueBytes.
	Load       func() (*kv.Item, error)
	ValueBytes int
}

// Op returns the nested transaction that executes a step that is no skip.
//
// Invariant (undo keeps later writes): unless overwrite is set, it changes nothing if the key was written after the step was planned.
func (s *UndoStep) Op(overwrite bool) (kv.Op, error) {
	t := &kv.Txn{Then: []kv.Op{{Kind: kv.OpDelete, Key: s.Key}}}
	if !overwrite {
		t.If = []kv.Cond{s.Seen.Unchanged(s.Key)}
	}
	if s.Action != kv.UndoRemove {
		it, err := s.Load()
		if err != nil {
			return kv.Op{}, err
		}
		t.Then[0] = kv.Op{Kind: kv.OpPut, Key: s.Key, Value: it.Value, ContentType: it.ContentType, ExpiresAt: it.ExpiresAt, Lease: it.Lease}
	}
	return kv.Op{Kind: kv.OpTxn, Txn: t}, nil
}

// Together joins results of Op into one nested transaction, which executes all of their steps or none.
func Together(ops []kv.Op) kv.Op {
	all := new(kv.Txn)
	for _, op := range ops {
		all.If = append(all.If, op.Txn.If...)
		all.Then = append(all.Then, op.Txn.Then...)
	}
	return kv.Op{Kind: kv.OpTxn, Txn: all}
}
