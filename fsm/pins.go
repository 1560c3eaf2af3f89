package fsm

import (
	"fmt"
	"slices"
	"time"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/feature"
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
	return kv.Pin{ID: p.ID, Revision: p.Revision, ExpiresAt: codec.TimeOf(p.Expires)}
}

// dropPins removes the pins that expire before cluster time ms.
func (b *batch) dropPins(ms uint64) {
	for _, p := range b.f.metadata.pins {
		if p.Expires < ms {
			b.unpin(p.ID)
		}
	}
}

// pin creates a pin. Unless c has an id, its id contains the log position of the command.
func (b *batch) pin(c command.Pin) Result {
	f, rev := b.f, c.Rev
	renews := slices.ContainsFunc(f.metadata.pins, func(p pin) bool { return p.ID == c.ID })
	// Only an undo names its pin, and only an undo reads replaced data.
	isReplaced := c.ID != "" && slices.ContainsFunc(f.metadata.replaced, func(r replaced) bool {
		return r.Compact <= rev && rev < r.Until
	})
	switch {
	case rev < f.state.Compact && !isReplaced:
		e := kv.NotApplied(kv.CodeCompacted, "revision %d is no longer kept; the oldest is %d", rev, f.state.Compact)
		e.OldestRevision = f.state.Compact
		return Result{Err: e}
	case rev > f.state.Rev:
		return b.rejectFuture(rev)
	case len(f.metadata.pins) >= maxPins && !renews:
		e := kv.NotApplied(kv.CodeOverloaded, "there are %d pins already; delete some, or wait until they end", maxPins)
		e.RetryAfter = time.Second
		return Result{Err: e}
	}
	p := pin{ID: fmt.Sprintf("pin-%d-%d", b.at.Index, b.at.Sub), Revision: rev, Made: [2]uint64{b.at.Index, b.at.Sub}}
	if c.ID != "" {
		p.ID = c.ID
		b.unpin(p.ID)
	}
	p.Expires = f.state.Clock + min(c.TTL, uint64(kv.MaxPinTTL/time.Millisecond))
	f.metadata.pins = append(slices.Clip(f.metadata.pins), p)
	b.set(metaPins+p.ID, codec.EncodeJSON(p))
	return Result{Pin: p.report()}
}

func (b *batch) unpin(id string) Result {
	i := slices.IndexFunc(b.f.metadata.pins, func(p pin) bool { return p.ID == id })
	if i < 0 {
		return rejected(kv.CodeNotFound, "there is no such pin; it may have ended by itself")
	}
	b.f.metadata.pins = slices.Delete(slices.Clone(b.f.metadata.pins), i, i+1)
	b.set(metaPins+id, nil)
	return Result{}
}

func (b *batch) compact(rev kv.Revision) Result {
	s := &b.f.state
	if rev > s.Rev {
		return b.rejectFuture(rev)
	}
	c := kv.Compaction{To: rev}
	for _, p := range b.f.metadata.pins {
		if p.Revision < rev {
			c.To, c.HeldBy = min(c.To, p.Revision), append(c.HeldBy, p.ID)
		}
	}
	s.Compact = max(s.Compact, c.To)
	c.To, b.changed = s.Compact, true
	return Result{Compaction: c}
}

func (b *batch) compactOnce(rev kv.Revision) Result {
	m := b.f.metadata
	if m.hasFloor && rev <= m.floor {
		e := kv.NotApplied(kv.CodeCompacted, "the history is compacted up to revision %d already", m.floor)
		e.OldestRevision = max(m.floor, b.f.state.Compact)
		return Result{Err: e}
	}
	to := rev
	if m.settings.UndoWindow > 0 && rev <= b.f.state.Rev { // the leader removes the history once it leaves the window
		to = b.f.state.Compact
	}
	r := b.compact(to)
	if r.Err == nil {
		if to < rev {
			r.Compaction.To = rev
		}
		m.floor, m.hasFloor = rev, true
		b.set(metaCompacted, codec.EncodeJSON(rev))
	}
	return r
}

func (b *batch) rejectFuture(rev kv.Revision) Result {
	e := mvcc.ErrFuture(rev, b.f.state.Rev)
	e.Outcome = kv.OutcomeNotApplied
	if b.f.state.Level < feature.ErrorReasons {
		e.Reason = "" // older versions can't decode a result with a reason
	}
	return Result{Err: e}
}

// Pins returns the pins that hold history, in the order in which they were made.
func (rd *Reader) Pins() []kv.Pin {
	p := rd.pub.Load()
	out := make([]kv.Pin, len(p.pins))
	for i := range p.pins {
		out[i] = p.pins[i].report()
	}
	return out
}
