package fsm

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/kv"
)

// read opens the newest commit.
func (rd *Reader) read() (*mvcc.Image, error) {
	if err := rd.err(); err != nil {
		return nil, err
	}
	r, err := rd.open()
	if errors.Is(err, engine.ErrClosed) {
		return nil, errSwitching()
	}
	if err != nil {
		return nil, fmt.Errorf("read the data store: %w", err)
	}
	im, err := mvcc.ImageOf(r)
	if err != nil {
		r.Close()
		return nil, err
	}
	im.Hot = &rd.hot
	return im, nil
}

// reading calls fn with the newest commit. If that finds corruption, the node stops.
func (rd *Reader) reading(fn func(*mvcc.Image) error) error {
	im, err := rd.read()
	if err != nil {
		return err
	}
	defer im.Close()
	return rd.failIfCorrupt(fn(im))
}

// readOne is like reading, for a function with a result.
func readOne[T any](rd *Reader, fn func(*mvcc.Image) (T, error)) (v T, err error) {
	err = rd.reading(func(im *mvcc.Image) (err error) {
		v, err = fn(im)
		return err
	})
	return v, err
}

// readingCopied is reading for a client, which a standby without its first copy rejects. It returns the revision that
// fn has read.
func (rd *Reader) readingCopied(fn func(*mvcc.Image) error) (kv.Revision, error) {
	if err := rd.checkCopied(); err != nil {
		return 0, err
	}
	return readOne(rd, func(im *mvcc.Image) (kv.Revision, error) { return im.Rev, fn(im) })
}

// imageAt opens the data at rev; 0 means the newest revision. It returns compacted if the history of rev is gone, and
// invalid-argument if rev is in the future.
func (rd *Reader) imageAt(rev kv.Revision) (*mvcc.Image, error) {
	if err := rd.checkCopied(); err != nil {
		return nil, err
	}
	im, err := rd.read()
	if err != nil {
		return nil, err
	}
	im.Shared, im.Index = &rd.values, &rd.changes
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
func (rd *Reader) reopen(from, to kv.Revision) (*mvcc.Image, error) {
	im, err := rd.imageAt(0)
	if err != nil {
		return nil, err
	}
	if from < im.State.Trimmed || to > im.State.Rev || !rd.holds.keeps(from) {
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

// Get returns the key at revision rev (0: the newest), and the revision at which it was read. A not-found error comes
// with that revision too. Get calls admit before it reads the value. The value must not be modified.
func (rd *Reader) Get(key string, rev kv.Revision, admit request.Admit) (kv.Item, kv.Revision, error) {
	im, err := rd.imageAt(rev)
	if err != nil {
		return kv.Item{}, 0, err
	}
	defer im.Close()
	im.Cached = true
	rec, err := im.Record(key)
	if err != nil {
		return kv.Item{}, im.Rev, rd.failIfCorrupt(err)
	}
	if rec == nil {
		return kv.Item{}, im.Rev, kv.Errorf(kv.CodeNotFound, "there is no such key at revision %d", im.Rev)
	}
	if err := admit.Ask(int(rec.Size)); err != nil {
		return kv.Item{}, im.Rev, err
	}
	it, err := im.Item(key, rec)
	return *it, im.Rev, rd.failIfCorrupt(err)
}

// ViewContext evaluates a read-only transaction at revision rev; 0 means the newest. admit is called before each item is read.
// A range stops when ctx ends.
func (rd *Reader) ViewContext(ctx context.Context, tx kv.Txn, rev kv.Revision, admit request.Admit) (kv.TxnResult, error) {
	if !tx.ReadOnly() {
		return kv.TxnResult{}, kv.Errorf(kv.CodeInternal, "a transaction that writes was evaluated as a read")
	}
	if err := command.ValidateTxn(tx); err != nil {
		return kv.TxnResult{}, asRead(err)
	}
	im, err := rd.imageAt(rev)
	if err != nil {
		return kv.TxnResult{}, err
	}
	defer im.Close()
	t := beginTxn(&im.State, newView(im), &tx, &rd.pub.Load().settings)
	t.wanted, t.abandoned, t.admit, t.floor = true, ctx.Err, admit, rd.pub.Load().floor
	t.maxReturned = t.limits.Scaled(command.MaxReturnedBytes) + command.ReturnedSlack
	im.Skipped = func(string, bool) error { return ctx.Err() }
	res, err := t.run(&tx)
	if err != nil {
		return kv.TxnResult{Revision: im.Rev}, rd.failIfCorrupt(asRead(err))
	}
	res.Revision = im.Rev
	return res, nil
}

// asRead removes the outcome from a transaction's error, because a read has none.
func asRead(err error) error {
	if e, ok := err.(*kv.Error); ok { //nolint:errorlint // a decision is returned bare
		read := *e
		read.Outcome = kv.OutcomeNone
		return &read
	}
	return err
}

// History returns a page of the changes of a key, the newest first. The values must not be modified. admit is called before
// each change is read.
func (rd *Reader) History(q request.HistoryQuery, admit request.Admit) (kv.History, error) {
	im, err := rd.imageAt(q.Revision)
	if err != nil {
		return kv.History{}, err
	}
	defer im.Close()
	h, err := im.KeyHistory(q, admit)
	return h, rd.failIfCorrupt(err)
}

// Usage returns what the directories of q hold. next is the first directory that the limit has left out, or "". rev is the
// revision of the result.
func (rd *Reader) Usage(q request.UsageQuery) (list []kv.Usage, next string, rev kv.Revision, err error) {
	rev, err = rd.readingCopied(func(im *mvcc.Image) (err error) {
		list, next, err = im.Usage(q, rd.pub.Load().quotas)
		return err
	})
	return list, next, rev, err
}

// Retained returns the oldest revision that the history retention keeps. The retention keeps the state at cluster time
// ms and all later changes, but at most maxBytes of changed keys and values (0: no limit). The revisions of one change
// block are kept or compacted together.
func (rd *Reader) Retained(ms, maxBytes uint64) (rev kv.Revision, err error) {
	return readOne(rd, func(im *mvcc.Image) (kv.Revision, error) { return im.Retained(ms, maxBytes, 0) })
}
