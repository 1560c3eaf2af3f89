package fsm

import (
	"context"

	"github.com/settkv/sett/kv"
)

// Get returns the key at revision rev (0: the newest), and the revision at which it was read. A not-found error comes
// with that revision too. Get calls admit before it reads the value. The value must not be modified.
func (f *FSM) Get(key string, rev kv.Revision, admit kv.Admit) (kv.Item, kv.Revision, error) {
	im, err := f.imageAt(rev)
	if err != nil {
		return kv.Item{}, 0, err
	}
	defer im.close()
	im.cached = true
	rec, err := im.record(key)
	if err != nil {
		return kv.Item{}, im.rev, f.failIfCorrupt(err)
	}
	if rec == nil {
		return kv.Item{}, im.rev, kv.Errorf(kv.CodeNotFound, "there is no such key at revision %d", im.rev)
	}
	if err := admit.Ask(int(rec.size)); err != nil {
		return kv.Item{}, im.rev, err
	}
	it, err := im.item(key, rec)
	return *it, im.rev, f.failIfCorrupt(err)
}

// View is ViewContext without a deadline.
func (f *FSM) View(tx kv.Txn, rev kv.Revision, admit kv.Admit) (kv.TxnResult, error) {
	return f.ViewContext(context.Background(), tx, rev, admit)
}

// ViewContext evaluates a read-only transaction at revision rev; 0 means the newest. admit is called before each item is read.
// A range stops when ctx ends.
func (f *FSM) ViewContext(ctx context.Context, tx kv.Txn, rev kv.Revision, admit kv.Admit) (kv.TxnResult, error) {
	if !tx.ReadOnly() {
		return kv.TxnResult{}, kv.Errorf(kv.CodeInternal, "a transaction that writes was evaluated as a read")
	}
	if err := validateTxn(tx); err != nil {
		return kv.TxnResult{}, asRead(err)
	}
	im, err := f.imageAt(rev)
	if err != nil {
		return kv.TxnResult{}, err
	}
	defer im.close()
	t := im.state.begin(newView(im), &tx, &f.pub.Load().settings)
	t.wanted, t.abandoned, t.admit, t.floor = true, ctx.Err, admit, f.pub.Load().floor
	t.maxReturned = t.limits.scaled(maxReturnedBytes) + returnedSlack
	im.skipped = func(string, bool) error { return ctx.Err() }
	res, err := t.run(&tx)
	if err != nil {
		return kv.TxnResult{Revision: im.rev}, f.failIfCorrupt(asRead(err))
	}
	res.Revision = im.rev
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
