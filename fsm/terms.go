package fsm

import (
	"fmt"
	"slices"

	"github.com/settkv/sett/kv"
)

// maxTerms is the number of terms that the metadata lists.
const maxTerms = 256

// termStart describes the first command of a leader. The clock tells two leaders of one term apart, which nodes that
// have forgotten their votes can elect.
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

// since returns the index from which the list has every term that any node has noted.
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
// Invariant (committed entries stay): a snapshot replaces the log, so no comparison of entries shows what it lacks.
func (l lineage) checkContinued(other lineage) error {
	// raft begins each term with an empty entry, so the entry before a leader's first command is of its term too.
	replaces := func(t termStart) bool { return t.Term > l.last.term && t.Index-1 <= l.last.index }
	from, to := max(l.since(), other.since()), min(l.last.index, other.last.index)
	if !slices.ContainsFunc(other.terms, replaces) && slices.Equal(l.between(from, to), other.between(from, to)) {
		return nil
	}
	return fmt.Errorf("%w: the leader's snapshot lacks entries that were committed up to index %d in term %d, "+
		"so the disk of another node has gone back in time", kv.ErrLostWrites, l.last.index, l.last.term)
}
