package fsm

import (
	"encoding/binary"
	"time"

	"github.com/settkv/sett/engine"
	"github.com/settkv/sett/internal/state/codec"
	"github.com/settkv/sett/internal/state/command"
	"github.com/settkv/sett/internal/state/mvcc"
	"github.com/settkv/sett/kv"
)

// The result of a command with an idempotency key is stored, so that a retried command gets the same result (ADR
// 0011). It is written in the same commit as the command's changes. Everything here is a function of state and log.
const (
	storedResultVersion = 2
	// onceWindow is the longest time that a command with an idempotency key may take from the request to its
	// application, in cluster milliseconds. It equals the longest time of a request. onceKeep is how long a result is
	// stored. A retry may arrive at the end of the promised time and take another onceWindow. It must still
	// find the stored result, or it would be applied a second time.
	onceWindow = uint64(kv.OnceWindow / time.Millisecond)
	onceKeep   = 2*onceWindow + 10_000
	// resultOverheadBytes is the size that a stored result counts for in addition to its body.
	resultOverheadBytes = 96
	// forgetAtOnce is the number of expired results that are removed whenever a new result is stored. If a result is
	// still there forgetLate milliseconds after it expired, the expiry command removes it.
	forgetAtOnce = 2
	forgetLate   = 10_000
	// agingWindow is the number of the oldest stored results that are kept in memory.
	agingWindow = 1000
)

// onceLimits bounds the number of stored results, and the bytes of their bodies. The limits are constants of the format; tests use
// smaller ones.
type onceLimits struct{ results, bytes uint64 }

func defaultOnceLimits() onceLimits { return onceLimits{results: 16 << 20, bytes: 2 << 30} }

// storedResult is the result of a command with an idempotency key.
type storedResult struct {
	request command.Hash
	decided uint64 // cluster milliseconds
	size    uint64 // of the body, in bytes
	body    []byte // an encoded Result; nil if it lies in pieces that were not read
}

func (o *storedResult) live(clock uint64) bool { return o.decided+onceKeep > clock }
func (o *storedResult) bytes() uint64          { return o.size + resultOverheadBytes }

// resultBodyBytes returns the size of the bodies of all stored results. Their overhead doesn't count for the limit of
// bytes: that of many small results would leave no space for big ones.
func resultBodyBytes(s *mvcc.State) uint64 { return s.ResultBytes - s.Results*resultOverheadBytes }

// pieces returns the number of pieces of the body, 0 if the body is in the record itself.
func (o *storedResult) pieces() uint32 {
	if o.size <= mvcc.PieceBytes {
		return 0
	}
	return mvcc.PiecesOf(o.size)
}

func (o *storedResult) encode() []byte {
	e := codec.Encoder{Buf: make([]byte, 0, 48+min(len(o.body), mvcc.PieceBytes))}
	e.Byte(storedResultVersion)
	e.Buf = append(e.Buf, o.request[:]...)
	e.Uvarint(o.decided, o.size)
	if o.pieces() == 0 {
		e.Buf = append(e.Buf, o.body...)
	}
	return e.Buf
}

func decodeStoredResult(b []byte) (*storedResult, error) {
	d := codec.Decoder{Buf: b}
	d.Version(storedResultVersion)
	o := &storedResult{request: command.DecodeHash(&d), decided: d.Uvarint(), size: d.Uvarint()}
	if o.pieces() == 0 {
		o.body, d.Buf = d.Buf, nil
		d.FailIf(uint64(len(o.body)) != o.size)
	}
	return o, d.End()
}

func resultKey(h command.Hash) []byte { return append([]byte{mvcc.SpaceResults}, h[:]...) }

func resultPieceKey(h command.Hash, i uint32) []byte {
	return binary.BigEndian.AppendUint32(resultKey(h), i)
}

// storedResult returns the result under h, nil if there is none.
func (b *batch) storedResult(h command.Hash) (*storedResult, error) {
	if o, ok := b.results[h]; ok {
		return o, nil
	}
	v, found, err := b.view.image.Reader.Get(resultKey(h))
	if err != nil || !found {
		return nil, err
	}
	o, err := decodeStoredResult(v)
	return o, codec.Corrupt(err, "a stored result cannot be read")
}

// setResult replaces the stored result old under h by o. Either may be nil. commit writes the record itself.
func (b *batch) setResult(h command.Hash, old, o *storedResult) {
	s, w := &b.f.state, b.w
	var pieces, oldPieces uint32
	if old != nil {
		s.Results--
		s.ResultBytes -= old.bytes()
		oldPieces = old.pieces()
		w.Delete(mvcc.ResultTimeKey(old.decided, string(h[:])))
	}
	if o != nil {
		s.Results++
		s.ResultBytes += o.bytes()
		pieces = o.pieces()
		w.Set(mvcc.ResultTimeKey(o.decided, string(h[:])), nil)
		for i := range pieces {
			w.Set(resultPieceKey(h, i), mvcc.PieceOf(o.body, i))
		}
		if pieces == 0 {
			b.pending += len(o.body)
		}
	}
	for i := pieces; i < oldPieces; i++ {
		w.Delete(resultPieceKey(h, i))
	}
	b.results[h] = o
}

// aging caches the oldest stored results, which expire first. It only saves work and is not part of the state.
type aging struct {
	next []agingResult
	// none is a cluster time. While next is empty, no stored result expires before it, so forget need not read the
	// index.
	none uint64
}

type agingResult struct {
	decided uint64
	hash    command.Hash
}

// settleResults commits the batch if one of its results may have expired, so that forget finds every expired result
// in the store. Invariant (pure apply): the stored results that forget removes must not depend on how the log is split into
// deliveries. Call settleResults before a command changes anything, because it may commit the earlier changes.
func (b *batch) settleResults() error {
	switch {
	case len(b.results) == 0:
		b.since = b.f.state.Clock
	case b.f.state.Clock >= b.since+onceKeep:
		return b.flush()
	}
	return nil
}

// forget deletes up to limit expired results, oldest first.
func (b *batch) forget(limit int) error {
	f := b.f
	for n := 0; n < limit; {
		if len(f.aging.next) == 0 {
			if f.state.Clock < f.aging.none {
				return nil
			}
			if err := b.loadAging(); err != nil {
				return err
			}
		}
		if len(f.aging.next) == 0 || f.aging.next[0].decided+onceKeep > f.state.Clock {
			return nil
		}
		a := f.aging.next[0]
		f.aging.next = f.aging.next[1:]
		o, err := b.storedResult(a.hash)
		if err != nil {
			return err
		}
		if o != nil && o.decided == a.decided { // else the idempotency key was used again since then
			b.setResult(a.hash, o, nil)
			n++
		}
	}
	return nil
}

// loadAging reads the oldest stored results that were decided before since. It leaves out those of the time since itself,
// because more of them may follow.
func (b *batch) loadAging() error {
	f := b.f
	it := b.view.image.Reader.Scan(engine.ScanOptions{Start: []byte{mvcc.SpaceResultTimes}, End: mvcc.ResultTimeKey(b.since, ""), KeysOnly: true})
	defer it.Close()
	for len(f.aging.next) < agingWindow && it.Next() {
		ms, hash, err := mvcc.SplitTime(it.Key()[1:])
		if err != nil || len(hash) != command.HashBytes {
			return kv.Errorf(kv.CodeCorruption, "the index of stored results has a malformed key")
		}
		h := command.Hash([]byte(hash))
		if o, changed := b.results[h]; changed && (o == nil || o.decided != ms) {
			continue // this batch has removed or replaced it
		}
		f.aging.next = append(f.aging.next, agingResult{ms, h})
	}
	if len(f.aging.next) == 0 {
		f.aging.none = b.since + onceKeep
	}
	return it.Err()
}

const (
	// smallResultBytes is the largest size of a small result.
	smallResultBytes = 256
	// resultOpBytes estimates the size of an operation in a stored result, without keys and values.
	resultOpBytes = 8
	// resultItemBytes estimates the size of the attributes of an item.
	resultItemBytes = 20
)

// checkResultFits returns an error if a transaction's result is too big to be stored now. ops is the number of its
// operations, and returned the size of its items. Once the stored results take half of their byte limit, only small
// ones are accepted. Otherwise one client could block the writes of all others, with 256 requests for a value of 8 MiB
// or a few thousand requests of 100 000 operations.
func (b *batch) checkResultFits(ops int, returned uint64) error {
	if uint64(ops)*resultOpBytes+returned > smallResultBytes && resultBodyBytes(&b.f.state) >= b.f.limits.bytes/2 {
		return errOnceFull()
	}
	return nil
}

func errOnceFull() *kv.Error {
	e := kv.NotApplied(kv.CodeOverloaded, "the cluster cannot store more results of idempotency keys; retry later, or without a key")
	e.RetryAfter = 5 * time.Second
	return e
}

// WantsAlias reports whether a command with a token should get an alias at the cluster time now. That is the case from
// the third feature level on, while authentication is off and for onceKeep after it was turned on.
func (f *FSM) WantsAlias(now time.Time) bool {
	p := f.pub.Load()
	return p.Level >= command.ThirdLevel && (!p.access.Enabled || codec.Millis(now) < p.access.EnabledAt+onceKeep)
}

// applyOnce applies a command with an idempotency key. If a result is stored for the key, it returns that and applies
// nothing.
func (b *batch) applyOnce(c *command.Parsed, wanted bool) (Result, error) {
	if err := b.settleResults(); err != nil {
		return Result{}, err
	}
	s, head := &b.f.state, c.Once
	reject := func(e *kv.Error) (Result, error) { return Result{Err: e, Txn: kv.TxnResult{Revision: s.Rev}}, nil }
	found := head.Hash
	was, err := b.storedResult(found)
	if err == nil && c.Aliased {
		var other *storedResult
		if other, err = b.storedResult(c.Alias); other != nil && other.live(s.Clock) {
			found, was = c.Alias, other
		}
	}
	if err != nil {
		return Result{}, err
	}
	if was != nil && was.live(s.Clock) {
		if was.request != head.Request {
			return reject(kv.NotApplied(kv.CodeConflict, "the idempotency key was used for another request; choose a new one"))
		}
		b.returned = was.size
		if !wanted {
			return Result{}, nil
		}
		return b.replay(found, was)
	}
	if head.ReceivedAt > 0 && s.Clock > head.ReceivedAt+onceWindow {
		return reject(kv.NotApplied(kv.CodeTimeout,
			"the write reached the log too late for its idempotency key, and the result of an earlier attempt may be gone; read the keys before you retry"))
	}
	if err := b.forget(forgetAtOnce); err != nil {
		return Result{}, err
	}
	if o, changed := b.results[head.Hash]; changed { // forget may have removed it
		was = o
	}
	limits := b.f.limits
	if c.Kind == command.KindAccess { // an administrator must be able to revoke the token that has reached the limits
		limits = onceLimits{2 * limits.results, 2 * limits.bytes}
	}
	if was == nil && (s.Results >= limits.results || resultBodyBytes(s) >= limits.bytes) {
		return reject(errOnceFull())
	}
	open := !b.f.metadata.access.Enabled // the command may change that
	res, err := b.run(c, true)
	if err != nil || res.Err != nil && res.Err.Code == kv.CodeOverloaded {
		return res, err // not stored, because the client retries with the same key
	}
	o := &storedResult{request: head.Request, decided: s.Clock, body: EncodeResult(&res)}
	o.size = uint64(len(o.body))
	b.setResult(head.Hash, was, o)
	if c.Aliased && open {
		if was, err = b.storedResult(c.Alias); err == nil {
			b.setResult(c.Alias, was, o)
		}
	}
	return res, err
}

func (b *batch) replay(h command.Hash, o *storedResult) (Result, error) {
	body := o.body
	if o.pieces() > 0 && body == nil {
		body = make([]byte, 0, o.size)
		for i := range o.pieces() {
			piece, _, err := b.view.image.Reader.Get(resultPieceKey(h, i))
			if err != nil {
				return Result{}, err
			}
			body = append(body, piece...)
		}
	}
	if uint64(len(body)) != o.size {
		return Result{}, kv.Errorf(kv.CodeCorruption, "the pieces of a stored result of %d bytes have %d", o.size, len(body))
	}
	res, err := DecodeResult(body)
	res.Txn.Replayed = true
	return res, codec.Corrupt(err, "a stored result cannot be read")
}
