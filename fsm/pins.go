package fsm

import (
	"fmt"
	"slices"
	"time"

	"github.com/settkv/sett/kv"
)

// maxPins bounds the pins that live at once.
const maxPins = 1000

// pin keeps the history from a revision on.
type pin struct {
	ID       string      `json:"id"`
	Revision kv.Revision `json:"revision"`
	Expires  uint64      `json:"expires"` // cluster milliseconds
	// Made is the log position of the command that created the pin: entry, and number within the entry.
	Made [2]uint64 `json:"made"`
}

func (p pin) compare(o pin) int { return slices.Compare(p.Made[:], o.Made[:]) }

func (p pin) report() kv.Pin {
	return kv.Pin{ID: p.ID, Revision: p.Revision, ExpiresAt: timeOf(p.Expires)}
}

// dropPins removes the pins that expire before cluster time ms.
func (b *batch) dropPins(ms uint64) {
	for _, p := range b.f.metadata.pins {
		if p.Expires < ms {
			b.unpin(p.ID)
		}
	}
}

// EncodePin encodes the command that keeps the history from rev on for ttl.
func EncodePin(rev kv.Revision, ttl time.Duration) []byte {
	return encodeNumbers(cmdPin, uint64(rev), uint64(max(0, ttl)/time.Millisecond))
}

// pinCommand is the body of cmdPin.
type pinCommand struct {
	rev kv.Revision
	ttl uint64 // milliseconds
}

func (d *decoder) pin() pinCommand { return pinCommand{d.revision(), d.uvarint()} }

// pin creates a pin. Its id contains the log position of the command.
func (b *batch) pin(c pinCommand) Result {
	f, rev := b.f, c.rev
	switch {
	case rev < f.state.compact:
		e := kv.NotApplied(kv.CodeCompacted, "revision %d is no longer kept; the oldest is %d", rev, f.state.compact)
		e.OldestRevision = f.state.compact
		return Result{Err: e}
	case rev > f.state.rev:
		return b.rejectFuture(rev)
	case len(f.metadata.pins) >= maxPins:
		e := kv.NotApplied(kv.CodeOverloaded, "there are %d pins already; delete some, or wait until they end", maxPins)
		e.RetryAfter = time.Second
		return Result{Err: e}
	}
	p := pin{ID: fmt.Sprintf("pin-%d-%d", b.at.index, b.at.sub), Revision: rev, Made: [2]uint64{b.at.index, b.at.sub}}
	p.Expires = f.state.clock + min(c.ttl, uint64(kv.MaxPinTTL/time.Millisecond))
	f.metadata.pins = append(slices.Clip(f.metadata.pins), p)
	b.set(metaPins+p.ID, encodeJSON(p))
	return Result{Pin: p.report()}
}

// EncodeUnpin encodes the command that ends a pin.
func EncodeUnpin(id string) []byte { return append([]byte{cmdUnpin}, id...) }

func (b *batch) unpin(id string) Result {
	i := slices.IndexFunc(b.f.metadata.pins, func(p pin) bool { return p.ID == id })
	if i < 0 {
		return rejected(kv.CodeNotFound, "there is no such pin; it may have ended by itself")
	}
	b.f.metadata.pins = slices.Delete(slices.Clone(b.f.metadata.pins), i, i+1)
	b.set(metaPins+id, nil)
	return Result{}
}

// EncodeCompact encodes the command that compacts the history before rev, except for pinned revisions.
func EncodeCompact(rev kv.Revision) []byte { return encodeNumbers(cmdCompact, uint64(rev)) }

func (b *batch) compact(rev kv.Revision) Result {
	s := &b.f.state
	if rev > s.rev {
		return b.rejectFuture(rev)
	}
	c := kv.Compaction{To: rev}
	for _, p := range b.f.metadata.pins {
		if p.Revision < rev {
			c.To, c.HeldBy = min(c.To, p.Revision), append(c.HeldBy, p.ID)
		}
	}
	s.compact = max(s.compact, c.To)
	c.To, b.changed = s.compact, true
	return Result{Compaction: c}
}

// EncodeCompactOnce is like EncodeCompact, but the command is rejected unless rev is higher than in every earlier
// EncodeCompactOnce command. Afterwards queries can't read revisions before rev, even pinned ones.
func EncodeCompactOnce(rev kv.Revision) []byte { return encodeNumbers(cmdCompactOnce, uint64(rev)) }

func (b *batch) compactOnce(rev kv.Revision) Result {
	m := b.f.metadata
	if m.hasFloor && rev <= m.floor {
		e := kv.NotApplied(kv.CodeCompacted, "the history is compacted up to revision %d already", m.floor)
		e.OldestRevision = max(m.floor, b.f.state.compact)
		return Result{Err: e}
	}
	r := b.compact(rev)
	if r.Err == nil {
		m.floor, m.hasFloor = rev, true
		b.set(metaCompacted, encodeJSON(rev))
	}
	return r
}

func (b *batch) rejectFuture(rev kv.Revision) Result {
	e := errFuture(rev, b.f.state.rev)
	e.Outcome = kv.OutcomeNotApplied
	if b.f.state.level < secondLevel {
		e.Reason = "" // older versions can't decode a result with a reason
	}
	return Result{Err: e}
}
