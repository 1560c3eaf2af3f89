package fsm

import (
	"github.com/settkv/sett/engine"
	"github.com/settkv/sett/kv"
)

// Get returns the key at revision rev, 0 meaning the newest, and the revision that the answer is valid at; that is
// returned with a not-found error too. The value must not be modified. admit is called before it is read.
func (f *FSM) Get(key string, rev kv.Revision, admit kv.Admit) (kv.Item, kv.Revision, error) {
	im, err := f.imageAt(rev)
	if err != nil {
		return kv.Item{}, 0, err
	}
	defer im.close()
	rec, err := im.record(key)
	if err != nil {
		return kv.Item{}, im.rev, f.noticed(err)
	}
	if rec == nil {
		return kv.Item{}, im.rev, kv.Errorf(kv.CodeNotFound, "there is no such key at revision %d", im.rev)
	}
	if err := admit.Ask(int(rec.size)); err != nil {
		return kv.Item{}, im.rev, err
	}
	if rec.value, err = im.value(rec); err != nil {
		return kv.Item{}, im.rev, f.noticed(err)
	}
	return *rec.item(key), im.rev, nil
}

// View evaluates a read-only transaction at revision rev; 0 means the newest. admit is called before each item is read.
func (f *FSM) View(tx kv.Txn, rev kv.Revision, admit kv.Admit) (kv.TxnResult, error) {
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
	t := im.state.begin(newView(im), &tx, &kv.ClusterSettings{})
	t.answer, t.admit = true, admit
	res, err := t.run(&tx)
	if err != nil {
		return kv.TxnResult{Revision: im.rev}, f.noticed(asRead(err))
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

// NextExpiry returns the cluster time after which the next expiry command has something to remove: an expired key or pin, an
// abandoned restore, or an expired outcome that no new outcome has removed. ok is false if there is nothing.
func (f *FSM) NextExpiry() (ms uint64, ok bool, err error) {
	im, err := f.read()
	if err != nil {
		return 0, false, err
	}
	defer im.close()
	set := im.state.set
	for _, index := range []struct {
		start, end []byte
		after      uint64
	}{{set.key(spaceExpiry, 0), set.end(spaceExpiry), 0}, {[]byte{spaceOutcomeTimes}, []byte{spaceOutcomeTimes + 1}, onceKeep + forgetLate}} {
		first, found, err := im.firstTime(index.start, index.end)
		if err != nil {
			return 0, false, f.noticed(err)
		}
		if found && (!ok || first+index.after < ms) {
			ms, ok = first+index.after, true
		}
	}
	p := f.pub.Load()
	for _, pin := range p.pins {
		if !ok || pin.Expires < ms {
			ms, ok = pin.Expires, true
		}
	}
	if r := p.restoring; r != nil && (!ok || r.ends() < ms) {
		ms, ok = r.ends(), true
	}
	return ms, ok, nil
}

// firstTime returns the earliest time in an index by time. All keys of the index begin with start.
func (im *image) firstTime(start, end []byte) (ms uint64, found bool, err error) {
	it := im.r.Scan(engine.ScanOptions{Start: start, End: end, KeysOnly: true})
	defer it.Close()
	if !it.Next() {
		return 0, false, it.Err()
	}
	if ms, _, found = splitTime(it.Key()[len(start):]); !found {
		return 0, false, kv.Errorf(kv.CodeCorruption, "an index by time has a malformed key")
	}
	return ms, true, nil
}

// Retained returns the oldest revision that a retention keeps. It keeps the state at cluster time ms and all later
// changes, but at most most bytes of changed keys and values (0: no limit). The revisions of one change block are kept
// or compacted together.
func (f *FSM) Retained(ms, most uint64) (kv.Revision, error) {
	im, err := f.read()
	if err != nil {
		return 0, err
	}
	defer im.close()
	s := &im.state
	// Clocks and totals never decrease from block to block, so binary search works. lo may be the answer, and
	// everything after hi is kept.
	lo, hi := s.compact, s.rev
	for lo < hi {
		bs := im.readBlocks(lo + (hi-lo+1)/2)
		bs.head = true
		b, err := bs.next()
		bs.close()
		if err == nil && b == nil {
			err = kv.Errorf(kv.CodeCorruption, "the changes up to revision %d are missing", hi)
		}
		if err != nil {
			return 0, f.noticed(err)
		}
		if b.clock < ms || most > 0 && s.written-b.written > most {
			lo = min(hi, max(b.last, lo+1))
		} else {
			hi = max(lo, b.from-1)
		}
	}
	return lo, nil
}

// changeBytes estimates what the deletion of a key writes in addition to the key.
const changeBytes = 100

// eachExpired calls fn with the keys that expire before cluster time now, oldest first, at most limit of them.
func (im *image) eachExpired(now uint64, limit int, fn func(key string, expires uint64) error) error {
	start := im.state.set.key(spaceExpiry, 0)
	it := im.r.Scan(engine.ScanOptions{Start: start, End: im.state.set.expiryKey(now, ""), KeysOnly: true})
	defer it.Close()
	for ; limit > 0 && it.Next(); limit-- {
		ms, key, ok := splitTime(it.Key()[len(start):])
		if !ok {
			return kv.Errorf(kv.CodeCorruption, "the expiry index has a malformed key")
		}
		if err := fn(key, ms); err != nil {
			return err
		}
	}
	return it.Err()
}
