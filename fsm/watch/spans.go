package watch

import (
	"math/rand/v2"

	"github.com/settkv/sett/kv"
)

// span is one range of a watcher, and a node of the tree in which the hub finds the watchers of a key.
//
// The tree is a treap: it is ordered by the start of the ranges, and random ranks keep it balanced. Each node knows the
// highest end below it. So a search for orders/1 skips a subtree whose ranges all end at config0 or earlier, and one
// whose ranges all start at users/ or later. It takes time only for the depth of the tree and for the ranges that it
// finds. A nil *span is the empty tree, and the methods return the new root.
type span struct {
	keys        kv.Range
	watcher     *Watcher
	left, right *span
	end         string // the highest in the subtree; "" is unbounded
	rank        uint64 // above those of the subtree; 0 outside of the tree
	number      uint64 // orders spans with the same start
}

func (s *span) before(other *span) bool {
	if s.keys.Start == other.keys.Start {
		return s.number < other.number
	}
	return s.keys.Start < other.keys.Start
}

// link gives s these subtrees.
func (s *span) link(left, right *span) *span {
	s.left, s.right = left, right
	s.end = s.keys.End
	for _, child := range [...]*span{left, right} {
		if child != nil && s.end != "" && (child.end == "" || child.end > s.end) {
			s.end = child.end
		}
	}
	return s
}

// insert adds x, unless the tree has it.
func (s *span) insert(x *span) *span {
	if x.rank != 0 {
		return s
	}
	x.rank = rand.Uint64() | 1
	return s.place(x)
}

func (s *span) place(x *span) *span {
	switch {
	case s == nil || x.rank > s.rank:
		return x.link(s.split(x))
	case x.before(s):
		return s.link(s.left.place(x), s.right)
	}
	return s.link(s.left, s.right.place(x))
}

// split divides the tree into the spans before x and those after it.
func (s *span) split(x *span) (low, high *span) {
	switch {
	case s == nil:
		return nil, nil
	case s.before(x):
		low, high = s.right.split(x)
		return s.link(s.left, low), high
	}
	low, high = s.left.split(x)
	return low, s.link(high, s.right)
}

// join appends the tree high, whose spans all come later.
func (s *span) join(high *span) *span {
	switch {
	case s == nil:
		return high
	case high == nil:
		return s
	case s.rank > high.rank:
		return s.link(s.left, s.right.join(high))
	}
	return high.link(s.join(high.left), high.right)
}

// remove takes x out, if the tree has it.
func (s *span) remove(x *span) *span {
	switch {
	case x.rank == 0:
		return s
	case x == s:
		rest := s.left.join(s.right)
		s.link(nil, nil).rank = 0
		return rest
	case x.before(s):
		return s.link(s.left.remove(x), s.right)
	}
	return s.link(s.left, s.right.remove(x))
}

// search finds the spans that contain a key from first to last.
type search struct {
	first, last string
	// visited and removed count spans.
	visited, removed int
}

// in searches a tree, and returns its new root. found reports whether the span leaves the tree, which it must not
// change itself.
func (q *search) in(s *span, found func(*Watcher) bool) *span {
	if s == nil || s.end != "" && s.end <= q.first {
		return s
	}
	q.visited++
	removed := q.removed
	left, right := q.in(s.left, found), s.right
	if s.keys.Start <= q.last {
		right = q.in(right, found)
		if overlaps(s.keys, q.first, q.last) && found(s.watcher) {
			q.removed++
			return s.link(left, right).remove(s)
		}
	}
	if q.removed > removed {
		s.link(left, right)
	}
	return s
}

// overlaps reports whether r contains a key from first to last.
func overlaps(r kv.Range, first, last string) bool {
	return r.Start <= last && (r.End == "" || first < r.End)
}
