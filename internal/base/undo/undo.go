// Package undo connects the two halves of an undo: the state machine plans it from the history, and the gate writes it in
// ordinary transactions (docs/adr/0049-undo.md).
package undo

import (
	"context"
	"errors"
	"iter"

	"github.com/settkv/sett/kv"
)

// Plan is an undo whose revisions are known.
type Plan struct {
	From, To kv.Revision
	// Each calls visit once for each key that differs from its state before the selected changes, until ctx ends or visit fails.
	Each func(ctx context.Context, visit func(*Step) error) error
	// Pin keeps the plan's history on all nodes, even if the undo is interrupted. Unpin ends that once the undo is
	// complete, for its earlier attempts too. Abandon ends it only if this attempt has created the pin. The replica
	// sets all three.
	Pin     func(ctx context.Context) error
	Unpin   func(ctx context.Context)
	Abandon func(ctx context.Context) error
}

var errStopped = errors.New("the loop over the steps has ended")

// Steps is Each as an iterator. An error is the last thing that it yields, with a nil step.
func (p *Plan) Steps(ctx context.Context) iter.Seq2[*Step, error] {
	return func(yield func(*Step, error) bool) {
		more := true
		err := p.Each(ctx, func(s *Step) error {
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

// Step is the part of a plan for one key. It is valid until visit returns.
type Step struct {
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
func (s *Step) Op(overwrite bool) (kv.Op, error) {
	t := &kv.Txn{Then: []kv.Op{{Kind: kv.OpDelete, Key: s.Key}}}
	if !overwrite {
		t.If = []kv.Cond{{Key: s.Key, Target: kv.CondModRevision, Op: kv.CmpEqual, Number: uint64(s.Seen)}}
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
