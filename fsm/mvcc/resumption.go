package mvcc

import (
	"slices"

	"github.com/settkv/sett/internal/codec"
)

// Resumption changes all older leases when a standby or a fenced source begins to take writes. A million rows can't be
// rewritten in one command, so each reader applies it to its row. The zero value changes nothing.
type Resumption struct {
	// At is the log position, as entry and number, at which the leases got their full time, and Clock its cluster time.
	At    [2]uint64 `json:"at"`
	Clock uint64    `json:"clock"`
	// Forced is the position before which all leases are void. Their holders may still rely on them, so they
	// run out like others, but they can't be renewed or get keys.
	Forced [2]uint64 `json:"forced,omitzero"`
}

func (l *Lease) startedBefore(at [2]uint64) bool {
	return slices.Compare([]uint64{l.Since.Index, l.Since.Sub}, at[:]) < 0
}

// Voids reports whether a forced promotion has made l void.
func (r *Resumption) Voids(l *Lease) bool { return l.startedBefore(r.Forced) }

// Of returns l as if the resumption had renewed it through the log.
func (r *Resumption) Of(l *Lease) Lease {
	resumed := *l
	if l.startedBefore(r.At) {
		resumed.Start(codec.Position{Index: r.At[0], Sub: r.At[1]}, r.Clock)
	}
	return resumed
}
