package engine

import (
	"bytes"
	"fmt"
)

// pendingCommit is a commit that is written in the background.
type pendingCommit struct {
	keys []writtenKey // in its one transaction
	done chan struct{}
	err  error // valid once done is closed

	index map[string]*writtenKey // of keys; made by the first find
}

// find returns the commit's change of key, or nil. p may be nil. Calls must not be concurrent.
func (p *pendingCommit) find(key []byte) *writtenKey {
	if p == nil {
		return nil
	}
	if p.index == nil {
		p.index = make(map[string]*writtenKey, len(p.keys))
		for i := range p.keys {
			p.index[string(p.keys[i].key)] = &p.keys[i]
		}
	}
	return p.index[string(key)]
}

// wait blocks until the commit is complete or has failed. p may be nil.
func (p *pendingCommit) wait() error {
	if p == nil {
		return nil
	}
	<-p.done
	return p.err
}

// Continue is like Commit, but may return before the commit is written, and w then collects the next one. The returned reader
// sees the commit at once; other readers see it when it is complete. The keys of the commit must not be modified any more.
// After an error, call Discard.
//
// Invariant (commits in order): w writes nothing of the next commit before this one is complete.
func (w *Writer) Continue(state []byte) (*Reader, error) {
	if w.ended {
		return nil, fmt.Errorf("commit: %w", ErrClosed)
	}
	if w.Wait() == nil {
		w.err = checkValue(state)
	}
	if w.err != nil {
		return nil, w.err
	}
	whole, p := *w, &pendingCommit{keys: w.buf.keys, done: make(chan struct{})}
	*w = Writer{e: w.e, seq: w.seq + 2, burst: w.burst, buf: whole.buf.alike(), began: w.began}
	if whole.lists > 0 || !whole.fits(state) { // the keys of its parts are not in memory
		w.err = whole.complete(state)
		if w.burst = whole.burst; w.err != nil {
			return nil, w.err
		}
		return w.e.Read()
	}
	state, w.pending = bytes.Clone(state), p
	go func() {
		defer close(p.done)
		p.err = whole.complete(state)
	}()
	return w.e.read(&commit{seq: whole.seq, state: state}, p)
}

// Wait blocks until the commit of the last Continue is complete. It returns the writer's first error.
func (w *Writer) Wait() error {
	if err := w.pending.wait(); w.err == nil {
		w.err = err
	}
	w.pending = nil
	return w.err
}
