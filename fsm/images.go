package fsm

import (
	"errors"
	"fmt"
	"time"

	"github.com/settkv/sett/engine"
	"github.com/settkv/sett/internal/state/mvcc"
	"github.com/settkv/sett/kv"
)

// read opens the newest commit.
func (f *FSM) read() (*mvcc.Image, error) {
	if err := f.err(); err != nil {
		return nil, err
	}
	r, err := f.store.Engine().Read()
	if errors.Is(err, engine.ErrClosed) {
		return nil, errSwitching()
	}
	if err != nil {
		return nil, fmt.Errorf("read the data store: %w", err)
	}
	im, err := mvcc.ImageOf(r)
	if err != nil {
		r.Close()
	}
	return im, err
}

// reading calls fn with the newest commit. If that finds corruption, the node stops.
func (f *FSM) reading(fn func(*mvcc.Image) error) error {
	im, err := f.read()
	if err != nil {
		return err
	}
	defer im.Close()
	return f.failIfCorrupt(fn(im))
}

// readOne is like reading, for a function with a result.
func readOne[T any](f *FSM, fn func(*mvcc.Image) (T, error)) (v T, err error) {
	err = f.reading(func(im *mvcc.Image) (err error) {
		v, err = fn(im)
		return err
	})
	return v, err
}

// imageAt opens the data at rev; 0 means the newest revision. It returns compacted if the history of rev is gone, and
// invalid-argument if rev is in the future.
func (f *FSM) imageAt(rev kv.Revision) (*mvcc.Image, error) {
	im, err := f.read()
	if err != nil {
		return nil, err
	}
	im.Shared = &f.values
	if rev == 0 {
		return im, nil
	}
	if err := im.Readable(rev, 0); err != nil {
		im.Close()
		return nil, err
	}
	im.Rev = rev
	return im, nil
}

// reopen opens the newest commit at revision to, for a reader that holds the history after revision from.
func (f *FSM) reopen(from, to kv.Revision) (*mvcc.Image, error) {
	im, err := f.imageAt(0)
	if err != nil {
		return nil, err
	}
	if from < im.State.Trimmed || to > im.State.Rev || !f.holds.keeps(from) {
		// The hold has expired, or an installed snapshot has replaced the history.
		im.Close()
		return nil, im.State.Compacted(from)
	}
	im.Rev = to
	return im, nil
}

// errSwitching is returned to reads while an installed snapshot replaces the database.
func errSwitching() error {
	return &kv.Error{Code: kv.CodeNotReady, Msg: "this node is switching to a newer copy of the data; try again", RetryAfter: time.Second}
}
