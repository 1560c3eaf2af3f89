package integrity

import (
	"fmt"
	"slices"

	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/kv"
)

// MaxTerms is the number of terms that the metadata lists.
const MaxTerms = 256

// TermStart describes the first command of a leader. Nodes that have forgotten their votes can elect two leaders in one
// term; Clock distinguishes them.
type TermStart struct {
	Term  uint64 `json:"term"`
	Index uint64 `json:"index"`
	Clock uint64 `json:"clock"`
}

// Lineage describes the log from which a state was made, up to its last entry.
type Lineage struct {
	Last  codec.Position
	Terms []TermStart
}

// since returns the index from which the list of terms is complete. It is 0 until the list is full and may have dropped
// its oldest terms.
func (l Lineage) since() uint64 {
	if len(l.Terms) < MaxTerms {
		return 0
	}
	return l.Terms[0].Index
}

// between returns the terms that start at the indexes from to to.
func (l Lineage) between(from, to uint64) []TermStart {
	return slices.DeleteFunc(slices.Clone(l.Terms), func(t TermStart) bool { return t.Index < from || t.Index > to })
}

// CheckContinued returns an error that matches kv.ErrLostWrites if the log of other lacks entries that l has applied.
//
// Invariant (committed entries stay): an installed snapshot replaces the log, so lost entries can't be found by
// comparing entries. The lists of terms are compared instead.
func (l Lineage) CheckContinued(other Lineage) error {
	// raft begins each term with an empty entry, so a term starts at least one entry before the leader's first command.
	replaces := func(t TermStart) bool { return t.Term > l.Last.Term && t.Index-1 <= l.Last.Index }
	from, to := max(l.since(), other.since()), min(l.Last.Index, other.Last.Index)
	if !slices.ContainsFunc(other.Terms, replaces) && slices.Equal(l.between(from, to), other.between(from, to)) {
		return nil
	}
	return fmt.Errorf("%w: the leader's snapshot lacks entries that were committed up to index %d in term %d, "+
		"so the disk of another node has gone back in time", kv.ErrLostWrites, l.Last.Index, l.Last.Term)
}
