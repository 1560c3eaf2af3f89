package mvcc

import (
	"cmp"
	"slices"
	"sort"
	"time"

	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

// A change with the flag changeSigned ends with a signature, which also holds for the later changes of its block up to the
// next one. A signature is two varints: the milliseconds since the previous signature with the cause in the lowest bits, and the
// number of the author within the block. The name follows the first use of a number. The last signature has the block's clock.
const causeBits = 3

// causeDelayed takes the place of the cause of a revision that a standby has replayed. Two varints follow it: the
// cause, and the milliseconds by which the source made the revision earlier. It needs the fourth feature level.
const causeDelayed = 1<<causeBits - 1

// signature is the time and the author of the revisions of a block from rev on.
type signature struct {
	rev   kv.Revision
	clock uint64
	delay uint64
	request.Author
}

// signer encodes or decodes the signatures of one block.
type signer struct {
	names []string
	last  signature
}

// differs reports whether a change by a at the cluster time clock needs a signature.
func (s *signer) differs(a *request.Author, clock, delay uint64) bool {
	return a != nil && (len(s.names) == 0 || s.last.Author != *a || s.last.clock != clock || s.last.delay != delay)
}

func (s *signer) encode(e *codec.Encoder, a *request.Author, clock, delay uint64) {
	if len(s.names) == 0 {
		s.last.clock = clock
	}
	if head := (clock - s.last.clock) << causeBits; delay == 0 {
		e.Uvarint(head | uint64(a.Cause))
	} else {
		e.Uvarint(head|causeDelayed, uint64(a.Cause), delay)
	}
	if i := slices.Index(s.names, a.Name); i >= 0 {
		e.Uvarint(uint64(i))
	} else {
		e.Uvarint(uint64(len(s.names)))
		e.Text(a.Name)
		s.names = append(s.names, a.Name)
	}
	s.last = signature{clock: clock, delay: delay, Author: *a}
}

// decode returns the next signature. Its clock counts from the first one.
func (s *signer) decode(d *codec.Decoder, rev kv.Revision) signature {
	head := d.Uvarint()
	cause, delay := head%(1<<causeBits), uint64(0)
	if cause == causeDelayed {
		cause, delay = d.Uvarint(), d.Uvarint()
	}
	i := d.Uvarint()
	if i == uint64(len(s.names)) {
		s.names = append(s.names, d.Text())
	}
	if d.FailIf(i >= uint64(len(s.names))); d.Err == nil {
		by := request.Author{Name: s.names[i], Cause: kv.Cause(cause)}
		s.last = signature{rev, s.last.clock + head>>causeBits, delay, by}
	}
	return s.last
}

// Attribution returns the time and the author of one of the block's revisions.
func (b *Block) Attribution(rev kv.Revision) kv.Attribution {
	a, delay := b.arrival(rev)
	a.Time = a.Time.Add(-time.Duration(delay) * time.Millisecond)
	return a
}

// Arrival is like Attribution, but a replayed revision has the time at which this cluster got it. Backups use that
// time, because their files say which revision was the newest one at a moment.
func (b *Block) Arrival(rev kv.Revision) kv.Attribution {
	a, _ := b.arrival(rev)
	return a
}

func (b *Block) arrival(rev kv.Revision) (a kv.Attribution, delay uint64) {
	n := len(b.signatures)
	if n == 0 {
		return kv.Attribution{Time: codec.TimeOf(b.Clock), Approximate: true}, 0
	}
	first := b.Clock - b.signatures[n-1].clock
	i := sort.Search(n, func(i int) bool { return b.signatures[i].rev > rev })
	if i == 0 { // the feature level has risen within the block
		return kv.Attribution{Time: codec.TimeOf(first), Approximate: true}, 0
	}
	s := &b.signatures[i-1]
	return kv.Attribution{Time: codec.TimeOf(first + s.clock), Author: s.Name, Cause: s.Cause}, s.delay
}

// Attributions looks up the times and the authors of revisions. Neighbours share the read of their block.
type Attributions struct {
	Image *Image
	// Base is the attribution of the restore that made the data set. No block has that revision.
	Base kv.Attribution
	// Arrivals selects the times of Block.Arrival.
	Arrivals bool
	block    *Block
}

// Of returns the attribution of a revision up to the newest one. It is zero for a compacted revision.
func (a *Attributions) Of(rev kv.Revision) (kv.Attribution, error) {
	switch s := &a.Image.State; {
	case rev == s.Base:
		return a.Base, nil
	case rev < s.Compact:
		return kv.Attribution{}, nil
	case a.block == nil || rev < a.block.From || rev > a.block.Last:
		bs := a.Image.ReadBlocks(rev)
		defer bs.Close()
		b, err := bs.Next()
		if b == nil || b.From > rev {
			return kv.Attribution{}, cmp.Or(err, ErrMissing(rev))
		}
		a.block = b
	}
	if a.Arrivals {
		return a.block.Arrival(rev), nil
	}
	return a.block.Attribution(rev), nil
}

// RevisionAt returns the newest revision that was made by the cluster time ms. If the history begins later, it returns the
// revision before the oldest one. An empty store counts as older than any time, and a restore without a time as made with the last commit.
func (a *Attributions) RevisionAt(ms uint64) (rev kv.Revision, err error) {
	s := &a.Image.State
	if ms >= s.Clock {
		return s.Rev, nil
	}
	made := sort.Search(int(s.Rev-s.Compact)+1, func(i int) bool {
		rev := s.Compact + kv.Revision(i)
		at, failure := a.Of(rev)
		err = cmp.Or(err, failure)
		return rev != FirstRevision && (at.Time.IsZero() || codec.Millis(at.Time) > ms)
	})
	return s.Compact + kv.Revision(made) - 1, err
}
