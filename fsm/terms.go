package fsm

import (
	"fmt"
	"slices"

	"github.com/settkv/sett/kv"
)

// maxTerms is the number of terms that the metadata lists.
const maxTerms = 256

// termStart describes the first command of a leader. Nodes that have forgotten their votes can elect two leaders in one
// term; Clock distinguishes them.
type termStart struct {
	Term  uint64 `json:"term"`
	Index uint64 `json:"index"`
	Clock uint64 `json:"clock"`
}

// noteTerm adds the current command to the list of terms, if it is the first one of its term there.
func (b *batch) noteTerm(clock uint64) {
	m := b.f.metadata
	if b.f.state.level < thirdLevel || len(m.terms) > 0 && m.terms[len(m.terms)-1].Term == b.at.term {
		return
	}
	kept := m.terms[max(0, len(m.terms)+1-maxTerms):]
	m.terms = append(slices.Clone(kept), termStart{b.at.term, b.at.index, clock}) // readers hold the old slice
	b.set(metaTerms, encodeJSON(m.terms))
}

// lineage describes the log from which a state was made, up to its last entry.
type lineage struct {
	last  position
	terms []termStart
}

// since returns the index from which the list of terms is complete. It is 0 until the list is full and may have dropped
// its oldest terms.
func (l lineage) since() uint64 {
	if len(l.terms) < maxTerms {
		return 0
	}
	return l.terms[0].Index
}

// between returns the terms that start at the indexes from to to.
func (l lineage) between(from, to uint64) []termStart {
	return slices.DeleteFunc(slices.Clone(l.terms), func(t termStart) bool { return t.Index < from || t.Index > to })
}

// checkContinued returns an error that matches kv.ErrLostWrites if the log of other lacks entries that l has applied.
//
// Invariant (committed entries stay): an installed snapshot replaces the log, so lost entries can't be found by
// comparing entries. The lists of terms are compared instead.
func (l lineage) checkContinued(other lineage) error {
	// raft begins each term with an empty entry, so a term starts at least one entry before the leader's first command.
	replaces := func(t termStart) bool { return t.Term > l.last.term && t.Index-1 <= l.last.index }
	from, to := max(l.since(), other.since()), min(l.last.index, other.last.index)
	if !slices.ContainsFunc(other.terms, replaces) && slices.Equal(l.between(from, to), other.between(from, to)) {
		return nil
	}
	return fmt.Errorf("%w: the leader's snapshot lacks entries that were committed up to index %d in term %d, "+
		"so the disk of another node has gone back in time", kv.ErrLostWrites, l.last.index, l.last.term)
}
