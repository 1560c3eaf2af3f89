package results

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"
	"time"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/kv"
)

const (
	// forgetAtOnce is the number of expired records that are removed whenever a new result is stored.
	forgetAtOnce = 2
	// smallBytes is the largest size of a small result.
	smallBytes = 256
	// shareFactor bounds a token's usage to so many times the free part of the table. One token can take seven eighths of
	// it, the next one seven eighths of the rest, and so on.
	shareFactor = 7
	// sequenceBytes is the size of a sequence beyond which its results get records of their own. Each commit that changes a
	// sequence writes all of it.
	sequenceBytes = 128 << 10
	// sequenceStep rounds up the time of a sequence, in milliseconds, so that its entry in the index by time seldom moves.
	sequenceStep = 10_000
)

// Command is a command with an idempotency key.
type Command struct {
	command.Parsed
	// Owner is the name of its token, or "". Open is set if requests need no token.
	Owner string
	Open  bool
	// Wanted is set if a client waits for the result. Otherwise a stored one is not decoded.
	Wanted bool
	// Provisional may be set while the command runs. Its result is then not stored, so a retry is decided again.
	Provisional bool
}

// Apply returns the stored result of c, and its size. If there is none, it calls run and stores the result, unless it must
// reject c. run may commit the changes so far. An error stops the node.
func (t *Table) Apply(c *Command, run func() (command.Result, error)) (res command.Result, replayedBytes uint64, err error) {
	f, err := t.lookUp(c)
	switch {
	case err != nil || f.rejection != nil:
	case f.result != nil:
		res, err = t.replay(c, f)
		return res, f.result.Size, err
	case c.Once.ReceivedAt > 0 && t.state.Clock > c.Once.ReceivedAt+Window:
		f.rejection = kv.NotApplied(kv.CodeTimeout,
			"the write reached the log too late for its idempotency key, and the result of an earlier attempt may be gone; read the keys before you retry")
	default:
		f.rejection, err = t.makeRoom(c, &f)
	}
	if err != nil || f.rejection != nil {
		return command.Result{Err: f.rejection, Txn: kv.TxnResult{Revision: t.state.Rev}}, 0, err
	}
	res, err = run()
	if err != nil || res.Err != nil && temporary(res.Err) || c.Provisional {
		return res, 0, err // not stored, because the client retries with the same key
	}
	o := &Record{Request: c.Once.Request, Decided: t.state.Clock, Body: command.EncodeResult(&res), Owner: c.Owner}
	o.Size = uint64(len(o.Body))
	if c.Numbered {
		return res, 0, t.storeNumber(c, f, o)
	}
	if err = t.set(c.Once.Hash, f.old, o); err == nil && c.Aliased && c.Open {
		err = t.replace(c.Alias, o)
	}
	return res, 0, err
}

// temporary reports whether a retry of a rejected command must be decided again.
func temporary(e *kv.Error) bool {
	return e.Code == kv.CodeOverloaded || e.Code == kv.CodeStandby
}

// found is what the table has for a command.
type found struct {
	old       *Record // under the command's hash, perhaps expired
	rejection *kv.Error
	// result is that of an earlier attempt, and hash is its key.
	result *Record
	hash   command.Hash
	// open is the sequence of a numbered command, and openBytes its size.
	open      *sequence
	openBytes uint64
}

func errOtherRequest() *kv.Error {
	return kv.NotApplied(kv.CodeConflict, "the idempotency key was used for another request; choose a new one")
}

func (t *Table) lookUp(c *Command) (f found, err error) {
	if c.Numbered {
		return t.lookUpNumber(c)
	}
	f.old, err = t.get(c.Once.Hash)
	was, h := f.old, c.Once.Hash
	if err == nil && c.Aliased {
		var other *Record
		if other, err = t.get(c.Alias); other.live(t.state.Clock) {
			was, h = other, c.Alias
		}
	}
	switch {
	case !was.live(t.state.Clock):
	case was.Sequence || was.Request != c.Once.Request:
		f.rejection = errOtherRequest()
	default:
		f.result, f.hash = was, h
	}
	return f, err
}

// lookUpNumber is lookUp for a numbered command.
//
// Invariant (floor): a number below the floor of its sequence is never applied. It may have been, so its outcome is unknown.
func (t *Table) lookUpNumber(c *Command) (f found, err error) {
	f.old, err = t.get(c.Once.Hash)
	switch o := f.old; {
	case err != nil || !o.live(t.state.Clock):
		return found{old: o, open: &sequence{}, openBytes: floorBytes}, err
	case !o.Sequence || c.Owner != "" && o.Owner != "" && c.Owner != o.Owner:
		return found{rejection: kv.NotApplied(kv.CodeForbidden, "the idempotency key belongs to another token; choose a new one")}, nil
	}
	if err := t.openSequence(c.Once.Hash, f.old); err != nil {
		return f, err
	}
	f.open, f.openBytes = f.old.open, f.old.Size
	i, known := f.open.find(c.Number)
	switch {
	case c.Number < f.open.floor:
		f.rejection = errForgotten()
	case !known:
	case f.open.entries[i].request != shortRequest(c):
		f.rejection = errOtherRequest()
	case len(f.open.entries[i].result) > 0:
		body := f.open.entries[i].result
		f.result = &Record{Body: body, Size: uint64(len(body))}
	default:
		f.hash = numberHash(c)
		if f.result, err = t.get(f.hash); !f.result.live(t.state.Clock) {
			f.rejection = errForgotten()
		}
	}
	return f, err
}

func errForgotten() *kv.Error {
	return kv.Unknown(nil, "the result of this numbered write is no longer kept; read the keys to see whether it was applied").
		Because(kv.ReasonForgotten)
}

func shortRequest(c *Command) uint64 { return binary.BigEndian.Uint64(c.Once.Request[:]) }

// numberHash returns the key of a numbered command's result, if that has a record of its own.
func numberHash(c *Command) command.Hash {
	return command.HashOnce("\x00number " + string(binary.BigEndian.AppendUint32(c.Once.Hash[:], c.Number)))
}

// storeNumber raises the floor of c's sequence, and adds the result o. The entries stay within request.MaxOpenKeys of the floor,
// because each one is within that of the floor of its command.
func (t *Table) storeNumber(c *Command, f found, o *Record) error {
	q, size := f.open, f.openBytes+entryBytes
	q.floor = max(q.floor, c.Floor)
	for ; len(q.entries) > 0 && q.entries[0].number < q.floor; q.entries = q.entries[1:] {
		size -= entryBytes + uint64(len(q.entries[0].result))
	}
	e := entry{number: c.Number, request: shortRequest(c)}
	if o.Size <= math.MaxUint8 && size+o.Size <= sequenceBytes {
		e.result, size = o.Body, size+o.Size
	} else if err := t.replace(numberHash(c), o); err != nil {
		return err
	}
	i, _ := q.find(c.Number)
	q.entries = slices.Insert(q.entries, i, e)
	decided := (t.state.Clock/sequenceStep + 1) * sequenceStep
	return t.set(c.Once.Hash, f.old, &Record{Decided: decided, Size: size, Owner: c.Owner, Sequence: true, open: q})
}

func (t *Table) replay(c *Command, f found) (command.Result, error) {
	if !c.Wanted {
		return command.Result{}, nil
	}
	body, err := t.body(f.hash, f.result)
	if err != nil {
		return command.Result{}, err
	}
	res, err := command.DecodeResult(body)
	res.Txn.Replayed = true
	return res, unreadable(err)
}

// makeRoom removes some expired records, which may include f.old. It returns a rejection if the table is full for c.
//
// Invariant (fair share): a token alone can't fill the table.
func (t *Table) makeRoom(c *Command, f *found) (*kv.Error, error) {
	err := t.Forget(forgetAtOnce)
	if changed, ok := t.changes[c.Once.Hash]; ok {
		f.old = changed.next
	}
	limits, all := t.Limits, t.total()
	// An administrator must be able to revoke or restrict the token that has reached the limits.
	if c.Kind == command.KindAccess || c.Kind == command.KindPolicyIf {
		limits = Usage{2 * limits.Records, 2 * limits.Bytes}
	}
	own, badShare := t.share(c.Owner)
	full := func(own, all, limit uint64) bool {
		return all >= limit || c.Owner != "" && own >= shareFactor*(limit-all)
	}
	if (f.old == nil || c.Numbered) && (full(own.Records, all.Records, limits.Records) || full(own.Bytes, all.Bytes, limits.Bytes)) {
		return errFull(), cmp.Or(err, badShare)
	}
	return nil, cmp.Or(err, badShare)
}

// CheckFits returns an error if a result of about size bytes is too big to be stored now. Once an owner's results take as many
// bytes as are free, only small ones are accepted. Otherwise a client could block its owner's other writes, with 256 requests
// for a value of 8 MiB or a few thousand requests of 100 000 operations.
func (t *Table) CheckFits(owner string, size uint64) error {
	if size <= smallBytes {
		return nil
	}
	own, err := t.share(owner)
	if err == nil && own.Bytes+t.total().Bytes >= t.Limits.Bytes {
		return errFull()
	}
	return err
}

func errFull() *kv.Error {
	e := kv.NotApplied(kv.CodeOverloaded, "the cluster cannot store more results of idempotency keys; retry later, or without a key")
	e.RetryAfter = 5 * time.Second
	return e
}
