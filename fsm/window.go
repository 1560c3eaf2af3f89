package fsm

import (
	"context"

	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/kv"
)

// windowRevisionBytes is the size that each revision adds to its keys and values in the budget of the undo window. Without it,
// tiny writes would take many times that budget.
const windowRevisionBytes = 64

// UndoFrom returns the oldest revision of an undo window that begins at the cluster time ms, and has a budget of maxBytes.
func (rd *Reader) UndoFrom(ms, maxBytes uint64) (kv.Revision, error) {
	return readOne(rd, func(im *mvcc.Image) (kv.Revision, error) { return im.Retained(ms, maxBytes, windowRevisionBytes) })
}

// hidden is the history that this node keeps although it is compacted for etcd's clients. It does not count for their quota.
type hidden struct {
	generation uint64      // of the data
	upTo       kv.Revision // the last revision that is counted
	bytes      uint64      // the part of State.History
}

// hiddenLocked returns the count of the hidden history, or an empty one if it is of other data.
func (f *FSM) hiddenLocked() hidden {
	if h := f.hidden; h.generation == f.generation && h.upTo > f.state.Trimmed {
		return h
	}
	return hidden{generation: f.generation, upTo: f.state.Trimmed}
}

// countHidden adds the history that was hidden since the last call. It is called with oneTrim held.
func (f *FSM) countHidden(ctx context.Context) error {
	p := f.pub.Load()
	h := p.hidden
	if p.switching || p.floor <= max(h.upTo, p.Compact) {
		return nil
	}
	more, err := readOne(f.Reader, func(im *mvcc.Image) (uint64, error) { return im.HistoryBytes(ctx, h.upTo, p.floor) })
	if err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.err(); err != nil {
		return err
	}
	f.hidden = hidden{h.generation, p.floor, h.bytes + more}
	f.publish()
	return nil
}
