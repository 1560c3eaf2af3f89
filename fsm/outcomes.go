package fsm

import (
	"crypto/sha256"
	"encoding/binary"
	"time"

	"github.com/settkv/sett/engine"
	"github.com/settkv/sett/kv"
)

// The outcome of a command with an idempotency key is stored, so that a repeated command gets the same answer (ADR
// 0011). It is written in the same commit as the command's changes. Everything here is a function of state and log.
const (
	onceHashBytes  = 16
	outcomeVersion = 2
	// onceWindow is the longest time that a command with an idempotency key may take from the request to its
	// application, in cluster milliseconds. It equals the longest time of a request. onceKeep is how long an outcome is
	// stored. A repeated request may arrive at the end of the promised time and take another onceWindow. It must still
	// find the outcome, or it would be applied a second time.
	onceWindow = uint64(kv.OnceWindow / time.Millisecond)
	onceKeep   = 2*onceWindow + 10_000
	// outcomeOverheadBytes is the size that an outcome counts for in addition to its body.
	outcomeOverheadBytes = 96
	// forgetAtOnce is the number of expired outcomes that each new outcome removes. The expiry command removes those
	// that are left forgetLate milliseconds after they expired.
	forgetAtOnce = 2
	forgetLate   = 10_000
	// agingWindow is the number of the oldest outcomes that are kept in memory.
	agingWindow = 1000
)

// onceLimits bounds the number of outcomes, and the bytes of their bodies. The limits are constants of the format; tests use
// smaller ones.
type onceLimits struct{ outcomes, bytes uint64 }

func defaultOnceLimits() onceLimits { return onceLimits{outcomes: 16 << 20, bytes: 2 << 30} }

type onceHash [onceHashBytes]byte

// hashOnce returns a 16-byte hash of an idempotency key. A collision of two keys takes about 2^64 tries, and the hash
// of the request then still differs.
func hashOnce(key string) onceHash {
	sum := sha256.Sum256([]byte(key))
	return onceHash(sum[:onceHashBytes])
}

// outcome is the stored result of a command.
type outcome struct {
	request onceHash
	decided uint64 // cluster milliseconds
	size    uint64 // of the body, in bytes
	body    []byte // an encoded Result; nil if it lies in pieces that were not read
}

func (o *outcome) live(clock uint64) bool { return o.decided+onceKeep > clock }
func (o *outcome) bytes() uint64          { return o.size + outcomeOverheadBytes }

// answerBytes returns the size of the bodies of all outcomes. Their overhead doesn't count for the limit of bytes: that of many
// small outcomes would leave no room for big ones.
func (s *state) answerBytes() uint64 { return s.outcomeBytes - s.outcomes*outcomeOverheadBytes }

// pieces returns the number of pieces of the body, 0 if the body is stored in the outcome's record.
func (o *outcome) pieces() uint32 {
	if o.size <= pieceBytes {
		return 0
	}
	return piecesOf(o.size)
}

func (o *outcome) encode() []byte {
	e := encoder{b: make([]byte, 0, 48+min(len(o.body), pieceBytes))}
	e.byte(outcomeVersion)
	e.b = append(e.b, o.request[:]...)
	e.uvarint(o.decided, o.size)
	if o.pieces() == 0 {
		e.b = append(e.b, o.body...)
	}
	return e.b
}

func decodeOutcome(b []byte) (*outcome, error) {
	d := decoder{b: b}
	d.version(outcomeVersion)
	o := &outcome{request: d.onceHash(), decided: d.uvarint(), size: d.uvarint()}
	if o.pieces() == 0 {
		if o.body, d.b = d.b, nil; uint64(len(o.body)) != o.size {
			d.fail()
		}
	}
	return o, d.end()
}

func outcomeKey(h onceHash) []byte { return append([]byte{spaceOutcomes}, h[:]...) }

func outcomePieceKey(h onceHash, i uint32) []byte {
	return binary.BigEndian.AppendUint32(outcomeKey(h), i)
}

// outcome returns the outcome under h, nil if there is none.
func (b *batch) outcome(h onceHash) (*outcome, error) {
	if o, ok := b.outcomes[h]; ok {
		return o, nil
	}
	v, found, err := b.view.image.r.Get(outcomeKey(h))
	if err != nil || !found {
		return nil, err
	}
	o, err := decodeOutcome(v)
	return o, damaged(err, "a remembered outcome cannot be read")
}

// setOutcome replaces the outcome old under h by o. Either may be nil. commit writes the record itself.
func (b *batch) setOutcome(h onceHash, old, o *outcome) {
	s, w := &b.f.state, b.w
	var pieces, oldPieces uint32
	if old != nil {
		s.outcomes--
		s.outcomeBytes -= old.bytes()
		oldPieces = old.pieces()
		w.Delete(outcomeTimeKey(old.decided, string(h[:])))
	}
	if o != nil {
		s.outcomes++
		s.outcomeBytes += o.bytes()
		pieces = o.pieces()
		w.Set(outcomeTimeKey(o.decided, string(h[:])), nil)
		for i := range pieces {
			w.Set(outcomePieceKey(h, i), pieceOf(o.body, i))
		}
		if pieces == 0 {
			b.pending += len(o.body)
		}
	}
	for i := pieces; i < oldPieces; i++ {
		w.Delete(outcomePieceKey(h, i))
	}
	b.outcomes[h] = o
}

// aging caches the oldest outcomes, which expire first. It only saves work and is not part of the state.
type aging struct {
	next []agingOutcome
	// none is the cluster time before which no outcome that is missing in next expires.
	none uint64
}

type agingOutcome struct {
	decided uint64
	hash    onceHash
}

// settleOutcomes commits the batch if one of its outcomes may have expired, so that forget finds every expired outcome
// in the store. Invariant (pure apply): the outcomes that forget removes must not depend on how the log is split into
// deliveries. Call settleOutcomes before a command changes anything, because it may commit the earlier changes.
func (b *batch) settleOutcomes() error {
	switch {
	case len(b.outcomes) == 0:
		b.since = b.f.state.clock
	case b.f.state.clock >= b.since+onceKeep:
		return b.flush()
	}
	return nil
}

// forget removes the oldest expired outcomes, at most most of them.
func (b *batch) forget(most int) error {
	f := b.f
	for n := 0; n < most; {
		if len(f.aging.next) == 0 {
			if f.state.clock < f.aging.none {
				return nil
			}
			if err := b.loadAging(); err != nil {
				return err
			}
			if len(f.aging.next) == 0 {
				return nil
			}
		}
		a := f.aging.next[0]
		if a.decided+onceKeep > f.state.clock {
			return nil
		}
		f.aging.next = f.aging.next[1:]
		o, err := b.outcome(a.hash)
		if err != nil {
			return err
		}
		if o != nil && o.decided == a.decided { // else the idempotency key was used again since then
			b.setOutcome(a.hash, o, nil)
			n++
		}
	}
	return nil
}

// loadAging reads the oldest outcomes that were decided before since. It leaves out those of the time since itself,
// because more of them may follow.
func (b *batch) loadAging() error {
	f := b.f
	it := b.view.image.r.Scan(engine.ScanOptions{Start: []byte{spaceOutcomeTimes}, End: outcomeTimeKey(b.since, ""), KeysOnly: true})
	defer it.Close()
	for len(f.aging.next) < agingWindow && it.Next() {
		ms, hash, err := splitTime(it.Key()[1:])
		if err != nil || len(hash) != onceHashBytes {
			return kv.Errorf(kv.CodeCorruption, "the index of remembered outcomes has a malformed key")
		}
		if b.gone(onceHash([]byte(hash)), ms) {
			continue
		}
		f.aging.next = append(f.aging.next, agingOutcome{ms, onceHash([]byte(hash))})
	}
	if len(f.aging.next) == 0 {
		f.aging.none = b.since + onceKeep
	}
	return it.Err()
}

// gone reports whether this batch has removed or replaced the outcome that was decided at ms.
func (b *batch) gone(h onceHash, ms uint64) bool {
	o, ok := b.outcomes[h]
	return ok && (o == nil || o.decided != ms)
}

const (
	// smallAnswerBytes is the largest size of a small answer.
	smallAnswerBytes = 256
	// answerOpBytes estimates the size of an operation's result in an outcome, without keys and values.
	answerOpBytes = 8
	// answerItemBytes estimates the size of the attributes of an item.
	answerItemBytes = 20
)

// checkAnswer returns an error if there is no room for the outcome of a transaction with so many operations that returns so
// many bytes of items. Only small answers may fill the second half of the table. Otherwise a client could fill it
// by 256 requests for a value of 8 MiB, or by some thousand requests of 100 000 operations, and keep the writes of all others
// out.
func (b *batch) checkAnswer(ops int, returned uint64) error {
	if uint64(ops)*answerOpBytes+returned > smallAnswerBytes && b.f.state.answerBytes() >= b.f.limits.bytes/2 {
		return errOnceFull()
	}
	return nil
}

func errOnceFull() *kv.Error {
	e := kv.NotApplied(kv.CodeOverloaded, "the cluster cannot store more outcomes of idempotency keys; try again later, or without a key")
	e.RetryAfter = 5 * time.Second
	return e
}

// onceHead precedes a command that has an idempotency key.
type onceHead struct {
	hash    onceHash
	request onceHash
	born    uint64 // cluster milliseconds at which a node received the request; 0: unknown
}

// EncodeOnce adds an idempotency key to a command. born is the cluster time in milliseconds at which a node received
// the request, 0 if unknown.
func EncodeOnce(o kv.Once, born uint64, cmd []byte) []byte {
	e := encoder{b: make([]byte, 0, len(cmd)+64)}
	e.byte(cmdOnce)
	e.once(o, born)
	return append(e.b, cmd...)
}

func (e *encoder) once(o kv.Once, born uint64) {
	h := hashOnce(o.Key)
	e.b = append(e.b, h[:]...)
	e.b = append(e.b, o.Request[:onceHashBytes]...)
	e.uvarint(born)
}

func (d *decoder) onceHash() (h onceHash) {
	d.hash(h[:])
	return h
}

func (d *decoder) once() onceHead {
	return onceHead{hash: d.onceHash(), request: d.onceHash(), born: d.uvarint()}
}

// applyOnce applies a command with an idempotency key. If the outcome of the key is stored, it returns that and applies
// nothing.
func (b *batch) applyOnce(c *command, answer bool) (Result, error) {
	if err := b.settleOutcomes(); err != nil {
		return Result{}, err
	}
	s, head := &b.f.state, c.once
	refuse := func(e *kv.Error) (Result, error) { return Result{Err: e, Txn: kv.TxnResult{Revision: s.rev}}, nil }
	was, err := b.outcome(head.hash)
	if err != nil {
		return Result{}, err
	}
	if was != nil && was.live(s.clock) {
		if was.request != head.request {
			return refuse(kv.NotApplied(kv.CodeConflict, "the idempotency key was used for another request; choose a new one"))
		}
		if !answer {
			return Result{returned: was.size}, nil
		}
		return b.replay(head.hash, was)
	}
	if head.born > 0 && s.clock > head.born+onceWindow {
		return refuse(kv.NotApplied(kv.CodeTimeout,
			"the write reached the log too late for its idempotency key, and the result of an earlier attempt may be gone; read the keys before you retry"))
	}
	if err := b.forget(forgetAtOnce); err != nil {
		return Result{}, err
	}
	if was, err = b.outcome(head.hash); err != nil { // forget may have removed it
		return Result{}, err
	}
	limits := b.f.limits
	if c.reserved {
		limits = onceLimits{2 * limits.outcomes, 2 * limits.bytes}
	}
	if was == nil && (s.outcomes >= limits.outcomes || s.answerBytes() >= limits.bytes) {
		return refuse(errOnceFull())
	}
	res, err := b.run(c, true)
	if err != nil || res.Err != nil && res.Err.Code == kv.CodeOverloaded {
		return res, err // not stored, because the client retries with the same key
	}
	o := &outcome{request: head.request, decided: s.clock, body: EncodeResult(&res)}
	o.size = uint64(len(o.body))
	b.setOutcome(head.hash, was, o)
	return res, nil
}

func (b *batch) replay(h onceHash, o *outcome) (Result, error) {
	body := o.body
	if o.pieces() > 0 && body == nil {
		body = make([]byte, 0, o.size)
		for i := range o.pieces() {
			piece, _, err := b.view.image.r.Get(outcomePieceKey(h, i))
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
	res.Txn.Replayed, res.returned = true, o.size
	return res, damaged(err, "a remembered outcome cannot be read")
}
